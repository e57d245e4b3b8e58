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

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

// durable makes every acknowledged write survive a crash.
var durable = []string{"--appendonly", "yes", "--appendfsync", "always"}

// serve waits until a node accepts a command, and returns that node and its reply.
func (c *cluster) serve(argv ...string) (server *node, reply resp.Value) {
	c.t.Helper()
	c.await("a node serves "+argv[0]+" "+argv[1], func() bool {
		return slices.ContainsFunc(c.running(), func(n *node) bool {
			server, reply = n, send(n.addr(), argv)[0]
			return reply.Err() == nil
		})
	})
	return server, reply
}

// primaryOf waits until a node accepts writes for a tag.
func (c *cluster) primaryOf(tag string) *node {
	c.t.Helper()
	primary, _ := c.serve("SET", "{"+tag+"}probe", "1")
	return primary
}

// write adds keys to every shard, and waits until the connected replicas have acknowledged them.
func (c *cluster) write() {
	c.t.Helper()
	for _, tag := range c.tags {
		mset := []string{"MSET"}
		for range 20 {
			key := fmt.Sprintf("{%s}%d", tag, len(c.acked[tag]))
			mset, c.acked[tag] = append(mset, key, key), append(c.acked[tag], key)
		}
		c.await("writes to {"+tag+"} are replicated", func() bool {
			primary := c.primaryOf(tag)
			replicas := primary.info("connected_slaves")
			replies := send(primary.addr(), mset, []string{"WAIT", replicas, "1000"})
			return text(replies[0]) == "OK" && text(replies[1]) == replicas
		})
	}
}

// missing returns the acknowledged keys that the cluster has lost.
func (c *cluster) missing() (lost []string) {
	c.t.Helper()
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
	c.t.Helper()
	c.write()
	if lost := c.missing(); len(lost) > 0 {
		c.fatalf("%d acknowledged keys are lost, the first is %s\n%s", len(lost), lost[0], c.describe())
	}
}

// underLoad runs f while one client per shard writes, without WAIT, to the nodes that exist now.
func (c *cluster) underLoad(f func()) {
	c.t.Helper()
	var addrs []string
	for _, n := range c.nodes {
		addrs = append(addrs, n.addr())
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	var wg sync.WaitGroup
	var active atomic.Int32
	acked := make([][]string, len(c.tags))
	for i, tag := range c.tags {
		prefix := fmt.Sprintf("{%s}load:%d:", tag, len(c.acked[tag]))
		wg.Go(func() {
			for attempt := 0; ctx.Err() == nil; attempt++ {
				writeUntilRefused(ctx, addrs[attempt%len(addrs)], fmt.Sprint(prefix, attempt, ":"), func(key string) {
					if acked[i] = append(acked[i], key); len(acked[i]) == 1 {
						active.Add(1)
					}
				})
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	c.await("all writers are active", func() bool { return int(active.Load()) == len(acked) })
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
func (c *cluster) moveSlot(tag string, from, to *node) {
	c.t.Helper()
	s := slotOf(tag)
	c.awaitAll("is up", func(n *node) bool { return n.info("cluster_state") == "ok" })
	to.must("CLUSTER", "SETSLOT", s, "IMPORTING", from.id)
	from.must("CLUSTER", "SETSLOT", s, "MIGRATING", to.id)
	if keys := strings.Fields(from.must("CLUSTER", "GETKEYSINSLOT", s, "1000000")); from.must("CLUSTER", "COUNTKEYSINSLOT", s) != "0" {
		from.must(append([]string{"MIGRATE", to.ip, strconv.Itoa(to.port), "", "0", "30000", "KEYS"}, keys...)...)
	}
	to.must("CLUSTER", "SETSLOT", s, "NODE", to.id)
	from.do("CLUSTER", "SETSLOT", s, "NODE", to.id) // fails if losing its last slot has made it a replica
	c.awaitAll("sees the new owner of slot "+s, func(n *node) bool { return n.view(to).Slots.Has(slot.OfString(tag)) })
}
