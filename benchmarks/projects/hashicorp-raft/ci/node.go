// Command kvnode is a durable, replicated key-value node on hashicorp/raft.
// It reads and answers one JSON object per line. Reads go through the log, like writes.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb"
)

const (
	clientPort = "9000"
	raftPort   = "9001"
)

// request is a client's message, and also the content of a log entry.
type request struct {
	Type  string          `json:"type"`
	Key   json.RawMessage `json:"key"`
	Value json.RawMessage `json:"value,omitempty"`
	From  json.RawMessage `json:"from,omitempty"`
	To    json.RawMessage `json:"to,omitempty"`
}

// reply is the answer to a request.
type reply map[string]any

// store is the state machine. It needs no lock, because Raft never calls its methods concurrently.
type store struct {
	registers map[string]json.RawMessage
}

// Apply executes a committed request, and returns its reply.
func (s *store) Apply(entry *raft.Log) any {
	var req request
	check(json.Unmarshal(entry.Data, &req))
	key := string(req.Key)
	switch req.Type {
	case "read":
		return reply{"outcome": "ok", "value": s.registers[key]}
	case "write":
		s.registers[key] = req.Value
	case "cas":
		if !bytes.Equal(s.registers[key], req.From) {
			return reply{"outcome": "mismatch"}
		}
		s.registers[key] = req.To
	default:
		return reply{"outcome": "rejected", "error": "unknown request type"}
	}
	return reply{"outcome": "ok"}
}

// Snapshot encodes all registers.
func (s *store) Snapshot() (raft.FSMSnapshot, error) {
	data, err := json.Marshal(s.registers)
	return snapshot(data), err
}

// Restore replaces all registers with those of a snapshot.
func (s *store) Restore(source io.ReadCloser) error {
	defer source.Close()
	var registers map[string]json.RawMessage
	if err := json.NewDecoder(source).Decode(&registers); err != nil {
		return err
	}
	s.registers = registers
	return nil
}

// snapshot is an encoded store.
type snapshot []byte

// Persist writes the snapshot. Raft then closes or cancels the sink.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	_, err := sink.Write(s)
	return err
}

// Release has nothing to free.
func (snapshot) Release() {}

// configure returns settings for quick failovers and frequent snapshots.
func configure(address string) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(address)
	config.LogLevel = "INFO"
	config.HeartbeatTimeout = 250 * time.Millisecond
	config.ElectionTimeout = 250 * time.Millisecond
	config.LeaderLeaseTimeout = 250 * time.Millisecond
	config.SnapshotInterval = 500 * time.Millisecond
	config.SnapshotThreshold = 20
	config.TrailingLogs = 10
	return config
}

// start opens the data directory and runs Raft. On the first start, it records the members.
func start(folder, address string, members []string) *raft.Raft {
	db, err := raftboltdb.NewBoltStore(filepath.Join(folder, "raft.db"))
	check(err)
	snapshots, err := raft.NewFileSnapshotStore(folder, 2, os.Stderr)
	check(err)
	transport, err := raft.NewTCPTransport(net.JoinHostPort(address, raftPort), nil, 2, time.Second, nil)
	check(err)
	var cluster raft.Configuration
	for _, member := range members {
		endpoint := raft.ServerAddress(net.JoinHostPort(member, raftPort))
		cluster.Servers = append(cluster.Servers, raft.Server{ID: raft.ServerID(member), Address: endpoint})
	}
	config := configure(address)
	err = raft.BootstrapCluster(config, db, db, snapshots, transport, cluster)
	if !errors.Is(err, raft.ErrCantBootstrap) {
		check(err)
	}
	node, err := raft.NewRaft(config, &store{map[string]json.RawMessage{}}, db, db, snapshots, transport)
	check(err)
	return node
}

// answer reports the node's status, or replicates a request and waits for its result.
func answer(node *raft.Raft, req request) reply {
	if req.Type == "status" {
		return reply{"leads": node.State() == raft.Leader, "knows_leader": node.Leader() != ""}
	}
	entry, err := json.Marshal(req)
	check(err)
	future := node.Apply(entry, time.Second)
	switch err := future.Error(); err {
	case nil:
		return future.Response().(reply)
	case raft.ErrNotLeader, raft.ErrEnqueueTimeout:
		return reply{"outcome": "rejected", "error": err.Error()}
	default:
		return reply{"outcome": "unknown", "error": err.Error()}
	}
}

// serve answers requests until the client hangs up.
func serve(node *raft.Raft, connection net.Conn) {
	defer connection.Close()
	decoder, encoder := json.NewDecoder(connection), json.NewEncoder(connection)
	for {
		var req request
		if decoder.Decode(&req) != nil || encoder.Encode(answer(node, req)) != nil {
			return
		}
	}
}

// check ends the process on an error.
func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: kvnode FOLDER ADDRESS MEMBER...")
	}
	folder, address, members := os.Args[1], os.Args[2], os.Args[3:]
	node := start(folder, address, members)
	listener, err := net.Listen("tcp", net.JoinHostPort(address, clientPort))
	check(err)
	for {
		connection, err := listener.Accept()
		check(err)
		go serve(node, connection)
	}
}
