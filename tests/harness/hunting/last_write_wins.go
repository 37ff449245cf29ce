// A Maelstrom key-value store in which the write with the latest timestamp wins.
// With the argument "hybrid", a timestamp is never below an earlier one, even if the wall clock is.
package main

import (
	"encoding/json"
	"os"
	"time"
)

type message struct {
	Src  string         `json:"src"`
	Dest string         `json:"dest"`
	Body map[string]any `json:"body"`
}

type version struct {
	value any
	stamp int64
}

var (
	isHybrid = len(os.Args) > 1 && os.Args[1] == "hybrid"
	versions = map[any]version{}
	latest   int64
)

func put(key, value any) {
	stamp := time.Now().UnixNano()
	if isHybrid && stamp <= latest {
		stamp = latest + 1
	}
	latest = stamp
	if stamp >= versions[key].stamp {
		versions[key] = version{value, stamp}
	}
}

func serve(request map[string]any) map[string]any {
	kind, key := request["type"].(string), request["key"]
	held, exists := versions[key]
	reply := map[string]any{"type": kind + "_ok"}
	switch {
	case kind == "init":
	case kind == "write":
		put(key, request["value"])
	case !exists:
		return map[string]any{"type": "error", "code": 20}
	case kind == "read":
		reply["value"] = held.value
	case held.value != request["from"]:
		return map[string]any{"type": "error", "code": 22}
	default:
		put(key, request["to"])
	}
	return reply
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var request message
		if input.Decode(&request) != nil {
			return
		}
		reply := serve(request.Body)
		reply["in_reply_to"] = request.Body["msg_id"]
		output.Encode(message{request.Dest, request.Src, reply})
	}
}
