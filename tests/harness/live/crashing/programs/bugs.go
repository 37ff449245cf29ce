// Crashes in the way that its argument names.
package main

import (
	"log"
	"os"
	"sync"
)

type raft struct {
	terms  []int
	leader *int
	lock   sync.Mutex
}

func (r *raft) step(index int) int { return r.terms[index] }
func (r *raft) forward() int       { return *r.leader }
func (r *raft) commit()            { log.Panicf("tocommit(%d) is out of range", os.Getpid()) }
func (r *raft) release()           { r.lock.Unlock() }

func main() {
	r := &raft{}
	switch os.Args[1] {
	case "index":
		os.Exit(r.step(os.Getpid()))
	case "nil":
		os.Exit(r.forward())
	case "panic":
		r.commit()
	case "fatal":
		r.release()
	}
}
