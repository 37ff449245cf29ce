// Command sqlnode embeds a dqlite node, and reads and answers one JSON object per line.
// Each connection is a SQL session with this node, which must lead. Membership changes are passed on to the leader.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/canonical/go-dqlite"
	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

const (
	clientPort = "9000"
	dqlitePort = "9001"
	timeout    = 5 * time.Second
	// dqlite derives its heartbeat and election timeouts from the latency.
	latency = 20 * time.Millisecond
)

// snapshots are so frequent that a run of a few seconds has several.
var snapshots = dqlite.SnapshotParams{Threshold: 50, Trailing: 50}

var roles = map[string]client.NodeRole{"voter": client.Voter, "stand-by": client.StandBy, "spare": client.Spare}

// request is a client's message.
type request struct {
	Type string `json:"type"`
	SQL  string `json:"sql"`
	ID   uint64 `json:"id"`
	Host string `json:"host"`
	Role string `json:"role"`
}

// reply is the answer to a request.
type reply map[string]any

// node is the embedded dqlite node.
type node struct {
	id      uint64
	address string
	store   client.NodeStore
	db      *sql.DB
}

// openDatabase prepares connections to this node only, so that a reply comes from the node that was asked.
func (n *node) openDatabase() {
	n.store = client.NewInmemNodeStore()
	check(n.store.Set(context.Background(), []client.NodeInfo{{Address: n.address}}))
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		if address != n.address {
			return nil, errors.New("another node leads")
		}
		return client.DefaultDialFunc(ctx, address)
	}
	sqlDriver, err := driver.New(n.store, driver.WithDialFunc(dial), driver.WithRetryLimit(1))
	check(err)
	connector, err := sqlDriver.OpenConnector("test")
	check(err)
	n.db = sql.OpenDB(connector)
	n.db.SetMaxIdleConns(0) // The next session must not inherit an open transaction.
}

// status returns the leader and the members' roles, as this node sees them. The leader is 0 if it knows none.
func (n *node) status(ctx context.Context) (reply, error) {
	local, err := client.New(ctx, n.address)
	if err != nil {
		return nil, err
	}
	defer local.Close()
	leader, err := local.Leader(ctx)
	if err != nil {
		return nil, err
	}
	cluster, err := local.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	members := map[uint64]string{}
	for _, member := range cluster {
		members[member.ID] = member.Role.String()
	}
	return reply{"leader": leader.ID, "leads": leader.ID == n.id, "roles": members}, nil
}

// change has the leader make one change to the cluster.
func (n *node) change(ctx context.Context, req request) error {
	leader, err := client.FindLeader(ctx, n.store)
	if err != nil {
		return err
	}
	defer leader.Close()
	switch req.Type {
	case "add":
		address := net.JoinHostPort(req.Host, dqlitePort)
		return leader.Add(ctx, client.NodeInfo{ID: req.ID, Address: address, Role: roles[req.Role]})
	case "assign":
		return leader.Assign(ctx, req.ID, roles[req.Role])
	case "remove":
		return leader.Remove(ctx, req.ID)
	case "transfer":
		return leader.Transfer(ctx, req.ID)
	}
	return fmt.Errorf("unknown request type %q", req.Type)
}

// session is the state of a client's connection. Unlike sql.DB, sql.Conn never repeats a statement.
type session struct {
	*node
	conn *sql.Conn
}

// connect opens the session's database connection, unless it has one.
func (s *session) connect(ctx context.Context) error {
	if s.conn != nil {
		return nil
	}
	status, err := s.status(ctx)
	if err != nil {
		return err
	}
	if status["leads"] != true {
		return errors.New("not the leader")
	}
	s.conn, err = s.db.Conn(ctx)
	return err
}

// execute runs a statement that returns no rows.
func (s *session) execute(ctx context.Context, statement string) (reply, error) {
	result, err := s.conn.ExecContext(ctx, statement)
	if err != nil {
		return nil, err
	}
	changed, err := result.RowsAffected()
	return reply{"changed": changed}, err
}

// query runs a statement and returns its rows.
func (s *session) query(ctx context.Context, statement string) (reply, error) {
	rows, err := s.conn.QueryContext(ctx, statement)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	all := [][]any{}
	for rows.Next() {
		row, targets := make([]any, len(columns)), make([]any, len(columns))
		for i := range row {
			targets[i] = &row[i]
		}
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return reply{"rows": all}, rows.Err()
}

// answer performs a request.
func (s *session) answer(req request) (reply, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	switch req.Type {
	case "status":
		return s.status(ctx)
	case "sql":
		if err := s.connect(ctx); err != nil {
			return reply{"rejected": err.Error()}, nil
		}
		if strings.HasPrefix(req.SQL, "SELECT") {
			return s.query(ctx, req.SQL)
		}
		return s.execute(ctx, req.SQL)
	}
	return reply{}, s.change(ctx, req)
}

// failure describes an error, with SQLite's result code if it has one.
func failure(err error) reply {
	var sqlError driver.Error
	if errors.As(err, &sqlError) {
		return reply{"error": err.Error(), "code": sqlError.Code}
	}
	return reply{"error": err.Error()}
}

// serve answers requests until the client hangs up.
func (n *node) serve(connection net.Conn) {
	defer connection.Close()
	s := session{node: n}
	decoder, encoder := json.NewDecoder(connection), json.NewEncoder(connection)
	for {
		var req request
		if decoder.Decode(&req) != nil {
			break
		}
		result, err := s.answer(req)
		if err != nil {
			result = failure(err)
		}
		if encoder.Encode(result) != nil {
			break
		}
	}
	if s.conn != nil {
		s.conn.Close()
	}
}

// accept serves each client in a goroutine.
func (n *node) accept(listener net.Listener) {
	for {
		connection, err := listener.Accept()
		check(err)
		go n.serve(connection)
	}
}

// check ends the process on an error.
func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: sqlnode FOLDER HOST ID")
	}
	folder, host := os.Args[1], os.Args[2]
	id, err := strconv.ParseUint(os.Args[3], 10, 64)
	check(err)
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)

	n := &node{id: id, address: net.JoinHostPort(host, dqlitePort)}
	engine, err := dqlite.New(id, n.address, folder,
		dqlite.WithBindAddress(n.address), dqlite.WithNetworkLatency(latency), dqlite.WithSnapshotParams(snapshots))
	check(err)
	check(engine.Start())
	n.openDatabase()
	listener, err := net.Listen("tcp", net.JoinHostPort(host, clientPort))
	check(err)
	go n.accept(listener)

	<-stop
	check(engine.Close())
}
