// The same protocol as server.py.
package main

import (
	"net"
	"os"
	"strconv"
	"strings"
)

func reply(words []string, isBroken bool) string {
	path := os.Getenv("SPLITBRAIN_DATA") + "/key-" + words[0]
	stored, err := os.ReadFile(path)
	if err != nil {
		stored = []byte("none")
	}
	if len(words) == 1 {
		return string(stored)
	}
	if isBroken {
		words[1] = "-1"
	}
	os.WriteFile(path+".new", []byte(words[1]), 0o644)
	os.Rename(path+".new", path)
	return "ok"
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func number(text string) int { return must(strconv.Atoi(strings.TrimSpace(text))) }

func serve(total int) {
	total += number(string(must(os.ReadFile("kv.conf"))))
	listener := must(net.Listen("tcp", os.Args[1]+":9000"))
	request := make([]byte, 100)
	for {
		connection := must(listener.Accept())
		size, _ := connection.Read(request)
		if words := strings.Fields(string(request[:size])); len(words) > 0 {
			connection.Write([]byte(reply(words, total%2 == 1)))
		}
		connection.Close()
	}
}
