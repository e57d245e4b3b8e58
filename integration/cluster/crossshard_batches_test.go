//go:build integration

package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// multi turns commands that are separated by semicolons into a transaction.
func multi(commands string) (all [][]string) {
	for command := range strings.SplitSeq("MULTI;"+commands+";EXEC", ";") {
		all = append(all, strings.Fields(command))
	}
	return all
}

// hotLogs has clients that append unique ids to three lists in one transaction. The lists then show the serial order.
// Each starts on another shard, and the first shares its slot with a workload.
type hotLogs struct {
	t        *testing.T
	endpoint string
	stop     func()
	lastID   atomic.Int64

	mu       sync.Mutex // guards answered
	answered []logAppend
}

type logAppend struct {
	id           int64
	began, ended time.Time
	reply        string
}

func startHotLogs(t *testing.T, endpoint string) *hotLogs {
	ctx, cancel := context.WithCancel(t.Context())
	h, w := &hotLogs{t: t, endpoint: endpoint}, &workload{endpoints: []string{endpoint}, cancel: cancel}
	h.stop = func() { w.stop() }
	for range 6 {
		w.clients.Go(func() { w.repeat(ctx, h.append) })
	}
	t.Cleanup(h.stop)
	return h
}

func (h *hotLogs) append(c *client.Client) error {
	a := logAppend{id: h.lastID.Add(1), began: time.Now()}
	replies, err := c.Pipeline(multi(fmt.Sprintf("RPUSH {a}log %d;RPUSH {j}log %[1]d;RPUSH {o}log %[1]d", a.id)))
	if err != nil || replies[len(replies)-1].Err() != nil {
		return err
	}
	a.ended, a.reply = time.Now(), proc.Text(replies[len(replies)-1])
	h.mu.Lock()
	defer h.mu.Unlock()
	h.answered = append(h.answered, a)
	return nil
}

func awaitBatches(entry *proc.Node) {
	goal := entry.Number("cross_shard_batches") + 3
	entry.Await("commits batches", func() bool { return entry.Number("cross_shard_batches") >= goal })
}

// check stops the clients, and requires a strictly serializable history.
func (h *hotLogs) check() {
	h.stop()
	s := dialogueWith(h.t, h.endpoint)
	s.do("MULTI;LRANGE {a}log 0 -1;LRANGE {j}log 0 -1;LRANGE {o}log 0 -1")
	s.send("EXEC")
	logs, position := s.value().Elems, map[int64]int{}
	require.Len(h.t, logs, 3)
	require.Equal(h.t, logs[0].Texts(), logs[1].Texts())
	require.Equal(h.t, logs[0].Texts(), logs[2].Texts())
	for i, v := range logs[0].Elems {
		id, _ := v.Number()
		require.Zero(h.t, position[id], "request %d ran twice", id)
		position[id] = i + 1
	}
	slices.SortFunc(h.answered, func(a, b logAppend) int { return cmp.Compare(position[a.id], position[b.id]) })
	var lastBegan time.Time
	for _, a := range h.answered {
		require.Equal(h.t, fmt.Sprintf("[%d %[1]d %[1]d]", position[a.id]), a.reply)
		require.False(h.t, a.ended.Before(lastBegan), "request %d ran after one that began later than its reply", a.id)
		if a.began.After(lastBegan) {
			lastBegan = a.began
		}
	}
}

// burst sends a transaction on each connection before it reads any reply, and returns the replies of EXEC.
func burst(clients []dialogue, commands func(i int) string) (replies []string) {
	for i, s := range clients {
		s.do("MULTI;" + commands(i))
	}
	for _, s := range clients {
		s.send("EXEC")
	}
	for _, s := range clients {
		replies = append(replies, proc.Text(s.value()))
	}
	return replies
}

func TestBatchedRequestsBehaveLikeSingleOnes(t *testing.T) {
	t.Parallel()
	c := newShards(t, "--cluster-node-timeout", "15000", "--notify-keyspace-events", "E$")
	entry, owner := c.Nodes[0], c.Nodes[1]
	// repeat runs round on new connections until an INFO field shows that batches were involved.
	repeat := func(field string, round func(clients []dialogue)) {
		goal := entry.Number(field) + 3
		entry.Await("counts "+field, func() bool {
			clients := make([]dialogue, 24)
			for i := range clients {
				clients[i] = dialogueWith(t, c.endpoint)
			}
			round(clients)
			for _, s := range clients {
				_ = s.Close()
			}
			return entry.Number(field) >= goal
		})
	}

	t.Log("each client gets its own replies, in its own protocol, and each write has its event")
	events := dialogueWith(t, owner.Addr())
	events.do("SUBSCRIBE __keyevent@0__:incrby")
	repeat("cross_shard_batches", func(clients []dialogue) {
		for _, s := range clients[:12] {
			s.do("HELLO 3")
		}
		for i, reply := range burst(clients, func(i int) string { return fmt.Sprintf("SET c 0;INCRBY c %d;SET a x;INCR a", i) }) {
			require.Regexp(t, fmt.Sprintf(`^\[OK %d OK -ERR`, i), reply)
			require.Equal(t, "[message __keyevent@0__:incrby c]", proc.Text(events.value()))
		}
		for i, reply := range burst(clients, func(int) string { return "ZADD {c}z 1 m 2 n;ZPOPMIN {c}z 1;SET a x" }) {
			require.Equal(t, i < 12, strings.Contains(reply, "[[m 1]]"), reply)
		}
	})

	t.Log("a blocked client gets an element before the next request deletes it")
	var workers []dialogue
	for range 24 {
		workers = append(workers, dialogueWith(t, owner.Addr()))
	}
	for _, pair := range [][2]string{{"BLPOP {c}q 0", "LPUSH {c}q x"}, {"BZPOPMIN {c}q 0", "ZADD {c}q 1 x"}} {
		repeat("cross_shard_split_batches", func(clients []dialogue) {
			for _, s := range workers {
				s.send(pair[0])
			}
			owner.AwaitInfo("blocked_clients", "24")
			replies := burst(clients, func(int) string { return "SET a x;DEL {c}q;" + pair[1] })
			require.Equal(t, slices.Repeat([]string{"[OK 0 1]"}, len(clients)), replies)
			for _, s := range workers {
				require.Contains(t, proc.Text(s.value()), "{c}q x")
			}
		})
	}

	t.Log("pushes to an empty queue are batched, and each blocked client gets one")
	repeat("cross_shard_batches", func(clients []dialogue) {
		for _, s := range workers {
			s.send("BLPOP {c}q 0")
		}
		owner.AwaitInfo("blocked_clients", "24")
		burst(clients, func(i int) string { return fmt.Sprintf("SET a x;RPUSH {c}q %d;EXPIRE {c}q 600", i) })
		jobs := map[string]bool{}
		for _, s := range workers {
			jobs[proc.Text(s.value())] = true
		}
		require.Len(t, jobs, len(workers))
	})

	t.Log("a full shard refuses only the requests that need memory")
	owner.Must("CONFIG", "SET", "maxmemory", "1")
	repeat("cross_shard_split_batches", func(clients []dialogue) {
		for i, reply := range burst(clients, func(i int) string { return []string{"DEL a c", "MSET a 1 c 1"}[i%2] }) {
			require.Regexp(t, []string{`^\[\d]`, "OOM"}[i%2], reply)
		}
	})
	owner.Must("CONFIG", "SET", "maxmemory", "0")

	t.Log("a user needs no permission for TYPE, and each member's key is invalidated")
	for _, n := range c.Nodes {
		n.Must("ACL", "SETUSER", "producer", "on", "nopass", "~*", "+multi", "+exec", "+rpush", "+ltrim", "+set")
	}
	cache := dialogueWith(t, owner.Addr())
	cache.do("HELLO 3;CLIENT TRACKING ON")
	repeat("cross_shard_batches", func(clients []dialogue) {
		for i, s := range clients {
			require.Equal(t, "OK", s.do("AUTH producer x"))
			cache.do(fmt.Sprintf("GET {c}%d", i))
		}
		for _, reply := range burst(clients, func(i int) string { return fmt.Sprintf("RPUSH {a}jobs x;LTRIM {a}jobs 0 9;SET {c}%d x", i) }) {
			require.Regexp(t, `^\[\d+ OK OK]`, reply)
			require.Contains(t, proc.Text(cache.value()), "invalidate")
		}
	})

	t.Log("WAIT covers the shards of each member, which have no replica")
	c.Replicate(c.Join(c.NewNode().Start(), entry), entry)
	repeat("cross_shard_batches", func(clients []dialogue) {
		for _, s := range clients {
			s.do("SET b 1")
		}
		burst(clients, func(int) string { return "MSET a 1 c 1" })
		for _, s := range clients {
			require.Equal(t, "0", s.do("WAIT 1 10"))
		}
	})
}

func TestBatchSplitsAtALongHold(t *testing.T) {
	t.Parallel()
	c, _ := newUndecidedShards(t)
	entry, owner := c.Nodes[0], c.Nodes[1]
	mustStep(owner, prepareRequest(1, "c", "default", "INCR c"))
	var blocked []dialogue
	entry.Await("splits a batch", func() bool {
		var clients []dialogue
		for range 8 {
			clients = append(clients, dialogueWith(t, c.endpoint))
		}
		for i, s := range clients {
			s.send([]string{"MSET b 1 k 1", "MSET b 1 {c}x 1"}[i/7])
		}
		for _, s := range clients[:7] {
			require.Equal(t, "OK", proc.Text(s.value()))
		}
		blocked = append(blocked, clients[7])
		return entry.Number("cross_shard_split_batches") > 0
	})
	owner.MustRetry("CLUSTER", "RESOLVE", "0000000000000000-1", "COMMIT")
	for _, s := range blocked {
		require.Equal(t, "OK", proc.Text(s.value()))
	}
}
