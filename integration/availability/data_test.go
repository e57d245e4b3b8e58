//go:build integration

package availability

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

// durable makes every acknowledged write survive a crash.
var durable = []string{"--appendonly", "yes", "--appendfsync", "always"}

var durableAsync = proc.Words(durable, "--cluster-consistency", "async")

// serve waits until a node accepts a command, and returns that node and its reply.
func (c *cluster) serve(argv ...string) (server *proc.Node, reply resp.Value) {
	c.T.Helper()
	c.Await("a node serves "+argv[0]+" "+argv[1], func() bool {
		return slices.ContainsFunc(c.Running(), func(n *proc.Node) bool {
			server, reply = n, n.Reply(argv)
			return reply.Err() == nil
		})
	})
	return server, reply
}

// primaryOf waits until a node accepts writes for a tag.
func (c *cluster) primaryOf(tag string) *proc.Node {
	c.T.Helper()
	primary, _ := c.serve("SET", "{"+tag+"}probe", "1")
	return primary
}

// write adds keys to every shard, and waits until the connected replicas have acknowledged them.
func (c *cluster) write() {
	c.T.Helper()
	for _, tag := range c.tags {
		mset := []string{"MSET"}
		for range 20 {
			key := fmt.Sprintf("{%s}%d", tag, len(c.acked[tag]))
			mset, c.acked[tag] = append(mset, key, key), append(c.acked[tag], key)
		}
		c.Await("writes to {"+tag+"} are replicated", func() bool {
			primary := c.primaryOf(tag)
			replicas := primary.Info("connected_slaves")
			replies := primary.Send(mset, []string{"WAIT", replicas, "1000"})
			return proc.Text(replies[0]) == "OK" && proc.Text(replies[1]) == replicas
		})
	}
}

// missing returns the acknowledged keys that the cluster has lost.
func (c *cluster) missing() (lost []string) {
	c.T.Helper()
	for _, tag := range c.tags {
		for keys := range slices.Chunk(c.acked[tag], 1000) {
			_, reply := c.serve(append([]string{"MGET"}, keys...)...)
			for i, key := range keys {
				if reply.Elems[i].Text() != key {
					lost = append(lost, key)
				}
			}
		}
	}
	return lost
}

// requireServing waits until every shard accepts writes, and requires all acknowledged keys.
func (c *cluster) requireServing() {
	c.T.Helper()
	c.write()
	if lost := c.missing(); len(lost) > 0 {
		c.T.Fatalf("%d acknowledged keys are lost, the first is %s\n%s", len(lost), lost[0], c.Describe())
	}
}

// underLoad runs f while one client per shard writes, without WAIT, to the nodes that exist now.
func (c *cluster) underLoad(f func()) {
	c.T.Helper()
	addrs := c.Addrs()
	ctx, cancel := context.WithCancel(c.T.Context())
	defer cancel()
	var wg sync.WaitGroup
	var active atomic.Int32
	acked := make([][]string, len(c.tags))
	for i, tag := range c.tags {
		prefix := fmt.Sprintf("{%s}load:%d:", tag, len(c.acked[tag]))
		wg.Go(func() {
			for attempt := 0; ctx.Err() == nil; attempt++ {
				writeUntilRefused(ctx, addrs[attempt%len(addrs)], fmt.Sprint(prefix, attempt, ":"), func(key string) {
					acked[i] = append(acked[i], key)
					if len(acked[i]) == 1 {
						active.Add(1)
					}
				})
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	c.Await("all writers are active", func() bool { return int(active.Load()) == len(acked) })
	f()
	cancel()
	wg.Wait()
	for i, tag := range c.tags {
		c.acked[tag] = append(c.acked[tag], acked[i]...)
	}
}

func writeUntilRefused(ctx context.Context, addr, prefix string, acknowledged func(key string)) {
	conn, err := client.Dial(ctx, addr, client.Options{})
	if err != nil {
		return
	}
	defer conn.Close()
	for i := 0; ; i++ {
		key := prefix + strconv.Itoa(i)
		if v, err := conn.DoContext(ctx, "SET", key, key); err != nil || v.Err() != nil {
			return
		}
		acknowledged(key)
		time.Sleep(2 * time.Millisecond)
	}
}

func slotOf(tag string) string { return strconv.Itoa(int(slot.OfString(tag))) }

// moveSlot migrates the slot of a tag by the classic procedure.
func (c *cluster) moveSlot(tag string, from, to *proc.Node) {
	c.T.Helper()
	s := slotOf(tag)
	c.AwaitAll("is up", func(n *proc.Node) bool { return n.ClusterInfo("cluster_state") == "ok" })
	to.MustRetry("CLUSTER", "SETSLOT", s, "IMPORTING", from.ID)
	from.MustRetry("CLUSTER", "SETSLOT", s, "MIGRATING", to.ID)
	if keys := strings.Fields(strings.Trim(from.MustRetry("CLUSTER", "GETKEYSINSLOT", s, 1000000), "[]")); len(keys) > 0 {
		from.MustRetry("MIGRATE", to.Host, to.Port, "", 0, 30000, "KEYS", keys)
	}
	to.MustRetry("CLUSTER", "SETSLOT", s, "NODE", to.ID)
	from.Do("CLUSTER", "SETSLOT", s, "NODE", to.ID) // fails if losing its last slot has made it a replica
	c.AwaitAll("sees the new owner of slot "+s, func(n *proc.Node) bool { return n.View(to).Slots.Has(slot.OfString(tag)) })
}
