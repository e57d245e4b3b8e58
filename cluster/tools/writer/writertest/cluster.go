// Package writertest provides fake primaries that fail at a chosen write, for the tests of the tools that use package writer.
// Each key is the list of the values that RPUSH or RESTORE has written to it, so a test sees lost and repeated writes.
package writertest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// Fault is what happens at one write, or at one batch of a standby.
type Fault string

// The faults.
const (
	LostRequest Fault = "lost request" // the connection closes before the write
	LostReply   Fault = "lost reply"   // it closes after the write
	Redirected  Fault = "redirected"   // the node replies MOVED
	Refused     Fault = "refused"      // it replies ERR
	FailedOver  Fault = "failed over"  // it acknowledges the write, and the shard fails over without it
)

// Faults lists all faults.
var Faults = []Fault{LostRequest, LostReply, Redirected, Refused, FailedOver}

// Role is the role of a Cluster that is used as a standby.
var Role = standby.Role{Epoch: 1, State: standby.Standby}

// Cluster is two primaries on the loopback interface.
type Cluster struct {
	*session.Cluster
	listeners []net.Listener
	fault     Fault

	mu        sync.Mutex
	countdown int                 // guarded by mu: the writes before the fault; negative after it
	data      map[string][]string // guarded by mu; by database and key
}

// node is guarded by Cluster.mu.
type node struct {
	slots     slot.Set
	failovers int
	progress  standby.Progress
}

// Start returns a cluster that has the fault after that many writes. The caller must close it.
func Start(fault Fault, after int) (*Cluster, error) {
	c := &Cluster{Cluster: &session.Cluster{Remotes: map[string]*session.Remote{}}, fault: fault, countdown: after, data: map[string][]string{}}
	s := new(session.Session)
	for i, slots := range []slot.Range{{Last: slot.Count/2 - 1}, {First: slot.Count / 2, Last: slot.Count - 1}} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		id, n := strconv.Itoa(i), &node{slots: slot.SetOf(slots)}
		c.listeners, c.Remotes[id] = append(c.listeners, l), s.NewRemote("127.0.0.1", l.Addr().(*net.TCPAddr).Port)
		c.Nodes = append(c.Nodes, nodelist.Node{ID: id, Slots: n.slots})
		c.Seen = append(c.Seen, manage.Seen{Want: id, Nodes: []nodelist.Node{{ID: id, Flags: []string{"myself"}}}})
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				go c.serve(n, conn)
			}
		}()
	}
	c.Entry = c.Remotes["0"]
	return c, nil
}

// Close stops the nodes.
func (c *Cluster) Close() {
	for i, l := range c.listeners {
		_ = l.Close()
		c.Remotes[strconv.Itoa(i)].Disconnect()
	}
}

// Failed reports whether the fault has happened.
func (c *Cluster) Failed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.countdown < 0
}

// Data returns the first bytes of each value, by names such as "0/key".
func (c *Cluster) Data() map[string][]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.data)
}

func (c *Cluster) serve(n *node, conn net.Conn) {
	defer func() { _ = conn.Close() }()
	for in, db := resp.NewReader(conn, resp.ReadLimits{}), 0; ; {
		request, err := in.ReadValue()
		if err != nil {
			return
		}
		c.mu.Lock()
		reply := c.answer(n, &db, request.Texts())
		c.mu.Unlock()
		if reply == "" {
			return
		}
		_, _ = conn.Write([]byte(reply + "\r\n")) // the next read fails too
	}
}

func bulk(text string) string { return fmt.Sprintf("$%d\r\n%s", len(text), text) }

// answer returns "" to close the connection.
func (c *Cluster) answer(n *node, db *int, argv []string) string {
	switch line := strings.Join(argv[:min(len(argv), 3)], " "); {
	case argv[0] == "RPUSH", argv[0] == "RESTORE":
		return c.write(n, func() { c.push(n, *db, argv[1], argv[min(len(argv)-1, 3)]) })
	case line == "CLUSTER STANDBY APPLY":
		return c.applyBatch(n, argv[3], strings.Join(argv[4:], ""))
	case line == "CLUSTER STANDBY STATUS":
		return bulk(string(standby.Encode(n.progress.Of(Role, n.slots))))
	case line == "CLUSTER NODES":
		return bulk(strings.Repeat("0", 40) + " :1@2 myself,master - 0 0 1 connected " + strings.ReplaceAll(n.slots.Brief(), ",", " ") + "\n")
	case argv[0] == "INFO", line == "CLUSTER INFO":
		return bulk(fmt.Sprint("role:master\r\ncluster_state:ok\r\nmaster_replid2:", n.failovers))
	case argv[0] == "SELECT":
		*db, _ = strconv.Atoi(argv[1])
	case argv[0] == "TIME":
		return "*2\r\n" + bulk("1") + "\r\n" + bulk("0")
	case argv[0] == "KEYGROUP":
		return "*0"
	}
	return "+OK"
}

func (c *Cluster) write(n *node, apply func()) string {
	c.countdown--
	switch {
	case c.countdown != -1:
		apply()
	case c.fault == LostRequest:
		return ""
	case c.fault == LostReply:
		apply()
		return ""
	case c.fault == Redirected:
		return "-MOVED 0 :1"
	case c.fault == Refused:
		return "-ERR refused"
	default:
		n.failovers++
	}
	return bulk("")
}

func (c *Cluster) push(n *node, db int, key, value string) {
	if name := fmt.Sprint(db, "/", key); n.slots.Has(slot.OfString(key)) {
		c.data[name] = append(slices.Clip(c.data[name]), value[:min(len(value), 8)])
	}
}

func (c *Cluster) applyBatch(n *node, header, payload string) string {
	var b standby.Batch
	commands, err := standby.ParsePayload([]byte(payload))
	if err != nil || json.Unmarshal([]byte(header), &b) != nil {
		return "-ERR malformed"
	} else if err := n.progress.Admit(&b, Role, n.slots); err == standby.ErrMoved {
		return "-" + err.Error()
	} else if err != nil {
		return "-TRYAGAIN " + err.Error()
	}
	return c.write(n, func() {
		for _, command := range commands {
			c.push(n, command.DB, string(command.Argv[1]), string(command.Argv[2]))
		}
		n.progress = n.progress.Advance(&b, b.To, n.slots)
	})
}

// Write is one write of Script.
type Write struct {
	DB   int
	Argv []string
}

// Script returns writes to both nodes and two databases that fill several batches, and the Data that they produce.
func Script() (writes []Write, data map[string][]string) {
	data = map[string][]string{}
	for i := range 12 {
		key, db, value := []string{"a", "b"}[i%2], i%3/2, fmt.Sprintf("%08d", i)
		writes = append(writes, Write{db, []string{"RPUSH", key, value + strings.Repeat(" ", 140<<10)}})
		name := fmt.Sprint(db, "/", key)
		data[name] = append(data[name], value)
	}
	return writes, data
}

// EachFault calls test with a new cluster for each fault at each write, until a run has no fault left.
func EachFault(test func(c *Cluster, fault Fault)) error {
	for _, fault := range Faults {
		for after, more := 0, true; more; after++ {
			c, err := Start(fault, after)
			if err != nil {
				return err
			}
			test(c, fault)
			c.Close()
			more = c.Failed()
			if !more && after == 0 {
				return fmt.Errorf("the test of the fault %q has no write", fault)
			}
		}
	}
	return nil
}
