package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

// This file asks other primaries about their slots. It needs only commands that release 0.11.0 has.

// ownerIdleTime is how long a connection stays open for the next slot of a key-by-key move.
const ownerIdleTime = time.Second

// errNoLogin means that a node cannot be reached, or does not let this node run a command.
var errNoLogin = errors.New("cannot log in")

// idleConn holds the last connection to another primary. Any goroutine may use it.
type idleConn struct {
	mu     sync.Mutex // guards the fields below
	node   bus.NodeID
	conn   *client.Client
	expiry *time.Timer // closes conn; whoever stops it owns conn
}

func (c *idleConn) take(node bus.NodeID) *client.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == nil || c.node != node || !c.expiry.Stop() {
		return nil
	}
	return c.conn
}

func (c *idleConn) put(node bus.NodeID, conn *client.Client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.node, c.conn = node, conn
	c.expiry = time.AfterFunc(ownerIdleTime, func() { _ = conn.Close() })
}

// askNode sends requests that are safe to repeat. It returns the first error reply as a resp.Error.
func (e *Engine) askNode(ctx context.Context, node *topology.Node, requests ...[]string) ([]resp.Value, error) {
	conn := e.idle.take(node.ID)
	reused := conn != nil
	if !reused {
		var err error
		if conn, err = e.Dial(ctx, node); err != nil {
			return nil, fmt.Errorf("%w: %s", errNoLogin, err.Error())
		}
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	replies, err := conn.Pipeline(requests)
	if open := stop(); err != nil {
		_ = conn.Close()
		if reused && open {
			return e.askNode(ctx, node, requests...)
		}
		return nil, causeOr(ctx, err)
	}
	e.idle.put(node.ID, conn)
	for _, reply := range replies {
		refusal, failed := errors.AsType[resp.Error](reply.Err())
		switch {
		case !failed:
		case refusal.Code() == "NOAUTH", refusal.Code() == "NOPERM", strings.HasPrefix(string(refusal), "ERR unknown command"):
			return nil, fmt.Errorf("%w: %s", errNoLogin, string(refusal))
		default:
			return nil, refusal
		}
	}
	return replies, nil
}

// Reassign implements agent.Owners. The owner counts the keys and proposes the change in one step, so no write falls in between.
func (e *Engine) Reassign(ctx context.Context, owner *topology.Node, s slot.Slot, to string, mayReceive bool) (done bool, _ resp.Error) {
	number := strconv.Itoa(int(s))
	request := []string{"CLUSTER", "MOVESLOTSRANGE", to, number, number} // after SETSLOT, the owner would first wait for a new slot map
	if e.cluster.View().VoterVer == 0 {
		request = []string{"CLUSTER", "SETSLOT", number, "NODE", to}
	}
	_, err := e.askNode(ctx, owner, request)
	if holdsKeys(err) && mayReceive && to == e.cluster.View().Self.String() {
		if err := e.receiveRest(ctx, owner, s); err != nil {
			return false, resp.Errorf("%s. Moving them failed: %v", string(errOwnerHasKeys(s)), err)
		}
		_, err = e.askNode(ctx, owner, request)
	}
	if err == nil || errors.Is(err, errNoLogin) {
		return err == nil, ""
	}
	refusal, replied := errors.AsType[resp.Error](err)
	switch {
	case !replied:
		return false, resp.Errorf("ERR The owner of slot %d did not answer, and the command may still take effect: %v", s, err)
	case holdsKeys(err):
		return false, errOwnerHasKeys(s)
	}
	return false, resp.Errorf("%s (reply of %s, the owner of slot %d)", string(refusal), owner.ID, s)
}

func holdsKeys(err error) bool { return err != nil && strings.Contains(err.Error(), "still hold keys") }

// receiveRest completes a move to this node whose client knows only database 0, as redis-cli does. It has the owner migrate the keys
// of the other databases. It does nothing unless both nodes have the slot open, and the client has moved all keys of database 0.
func (e *Engine) receiveRest(ctx context.Context, owner *topology.Node, s slot.Slot) error {
	v, number := e.cluster.View(), strconv.Itoa(int(s))
	if mark, open := v.OpenSlot(s); !open || !mark.Importing {
		return nil
	}
	state, err := e.askNode(ctx, owner, []string{"CLUSTER", "NODES"}, []string{"SELECT", "0"}, []string{"CLUSTER", "COUNTKEYSINSLOT", number})
	if err != nil {
		return err
	}
	if migrating := strings.Contains(state[0].Text(), "["+number+"->-"+v.Self.String()+"]"); !migrating || state[2].Int > 0 {
		return nil
	}
	dbs, err := e.otherDatabasesOf(ctx, owner)
	if err != nil {
		return err
	}
	for _, db := range dbs {
		for {
			selectDB := []string{"SELECT", db}
			listed, err := e.askNode(ctx, owner, selectDB, []string{"CLUSTER", "GETKEYSINSLOT", number, strconv.Itoa(stepKeys)})
			if err != nil {
				return err
			}
			if len(listed[1].Elems) == 0 {
				break
			}
			migrate, err := e.migrateRequest(&v.Nodes[v.Me], owner.ID, db, listed[1].Elems)
			if err == nil {
				_, err = e.askNode(ctx, owner, selectDB, migrate)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// migrateRequest returns the command with which owner sends keys to this node.
func (e *Engine) migrateRequest(self *topology.Node, owner bus.NodeID, db string, keys []resp.Value) ([]string, error) {
	addr, login, err := e.Inbound(self, owner)
	if err != nil {
		return nil, err
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	request := []string{"MIGRATE", host, port, "", db, strconv.FormatInt(peerTimeout.Milliseconds(), 10)}
	if login.Password != "" {
		request = append(request, "AUTH2", cmp.Or(login.User, "default"), login.Password)
	}
	request = append(request, "KEYS")
	for _, key := range keys {
		request = append(request, key.Text())
	}
	return request, nil
}

func errOwnerHasKeys(s slot.Slot) resp.Error {
	return resp.Errorf("ERR The owner of slot %d still holds keys for it, possibly in another database than 0. "+
		"Finish an open move with sextant cluster fix, and move slots with sextant cluster reshard", s)
}

// RefuseTakeover implements agent.Owners. redis-cli --cluster fix takes a slot with ADDSLOTS, and only then moves the keys. That
// works for database 0, but the keys of other databases would stay behind.
func (e *Engine) RefuseTakeover(ctx context.Context, owner *topology.Node, slots []slot.Slot) resp.Error {
	var taken slot.Set
	for _, s := range slots {
		if owner.Owns(s) {
			taken.Add(s)
		}
	}
	held, _ := e.slotsWithKeysOn(ctx, owner, &taken)
	s, found := held.Next(0)
	if !found {
		return ""
	}
	// redis-cli has just cleared this node's importing mark, without which clients cannot reach the keys that have moved.
	// A transaction holds the stripes, so the count must wait in another goroutine.
	go func() { e.report(core.AdminLoaded, new(e.withKeys(&taken))) }()
	return errOwnerHasKeys(s)
}

// otherDatabasesOf returns the numbers of the databases other than 0 in which another node has keys.
func (e *Engine) otherDatabasesOf(ctx context.Context, node *topology.Node) (dbs []string, _ error) {
	info, err := e.askNode(ctx, node, []string{"INFO", "keyspace"})
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(info[0].Text()) {
		var db int
		if _, err := fmt.Sscanf(line, "db%d:", &db); err == nil && db > 0 {
			dbs = append(dbs, strconv.Itoa(db))
		}
	}
	return dbs, nil
}

// slotsWithKeysOn returns the candidates in which another node has keys in a database other than 0, or in one of alsoIn.
func (e *Engine) slotsWithKeysOn(ctx context.Context, node *topology.Node, candidates *slot.Set, alsoIn ...string) (held slot.Set, _ error) {
	dbs, err := e.otherDatabasesOf(ctx, node)
	if err != nil {
		return held, err
	}
	slots := slices.Collect(candidates.All)
	for _, db := range append(dbs, alsoIn...) {
		requests := [][]string{{"SELECT", db}}
		for _, s := range slots {
			requests = append(requests, []string{"CLUSTER", "COUNTKEYSINSLOT", strconv.Itoa(int(s))})
		}
		replies, err := e.askNode(ctx, node, requests...)
		if err != nil {
			return held, err
		}
		for i, s := range slots {
			if replies[1+i].Int > 0 {
				held.Add(s)
			}
		}
	}
	return held, nil
}
