package node

import (
	"fmt"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// mirror rebuilds a node's keyspace from the calls of store.Observer alone.
type mirror struct {
	node *testNode

	mu        sync.Mutex
	keys      map[mirrorKey]mirrorValue // guarded by mu
	hidden    slot.Set                  // guarded by mu
	wasHidden slot.Set                  // guarded by mu
}

type mirrorKey struct {
	db  int
	key string
}

type mirrorValue struct {
	sum    uint64
	expiry int64
}

var mirrorSeed = maphash.MakeSeed()

func mirrored(e store.Entry) mirrorValue {
	v := e.Value()
	sum, _ := v.Fingerprint(mirrorSeed)
	return mirrorValue{sum, e.ExpireAt()}
}

func mirrorOf(n *testNode) *mirror {
	m := &mirror{node: n, keys: map[mirrorKey]mirrorValue{}}
	n.store.Observe(m)
	return m
}

func (m *mirror) update(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *mirror) drop(matches func(mirrorKey) bool) {
	m.update(func() { maps.DeleteFunc(m.keys, func(k mirrorKey, _ mirrorValue) bool { return matches(k) }) })
}

func (m *mirror) KeyChanged(db int, e store.Entry) {
	m.update(func() { m.keys[mirrorKey{db, string(e.Key())}] = mirrored(e) })
}

func (m *mirror) KeyRemoved(db int, key []byte) {
	m.update(func() { delete(m.keys, mirrorKey{db, string(key)}) })
}

func (m *mirror) Flushed(db int) { m.drop(func(k mirrorKey) bool { return k.db == db }) }

func (m *mirror) Swapped(a, b int) {
	m.update(func() {
		swapped := map[mirrorKey]mirrorValue{}
		for k, v := range m.keys {
			if k.db == a || k.db == b {
				k.db = a + b - k.db
			}
			swapped[k] = v
		}
		m.keys = swapped
	})
}

func (m *mirror) SlotsHidden(slots slot.Set) {
	m.update(func() { m.hidden = slots; m.wasHidden.Union(&slots) })
}

func (m *mirror) requireEqual(t *testing.T, after string) {
	t.Helper()
	var txn store.Txn
	txn.BeginAll(m.node.store, 0)
	defer txn.End()
	want := map[mirrorKey]mirrorValue{}
	for db := range m.node.store.Databases() {
		txn.SelectDB(db)
		txn.Keys(func(e store.Entry) bool { want[mirrorKey{db, string(e.Key())}] = mirrored(e); return true })
	}
	m.update(func() { require.Equal(t, want, m.keys, "after %s", after) })
}

// writeRandomly sends writes whose keys are in one slot. K is a key, N a number and L a value that makes a collection large.
func writeRandomly(c *client, r *rand.Rand, extra ...string) {
	commands := append(strings.Split("SET K N,SET K L PX N,APPEND K L,INCR K,SETBIT K N 1,PFADD K N,HSET K N N,HSET K N L,HDEL K N,"+
		"HPEXPIRE K N FIELDS 1 N,RPUSH K L,LPOP K,LMOVE K K LEFT RIGHT,SADD K N L,SPOP K,SUNIONSTORE K K K,ZADD K N L,ZPOPMIN K,"+
		"XADD K * N N,XTRIM K MAXLEN 1,JSON.SET K $ [1],JSON.ARRAPPEND K $ N,BF.ADD K N,VADD K VALUES 2 N 1 N,DEL K,UNLINK K,RENAME K K,"+
		"COPY K K REPLACE,EXPIRE K 1000,PERSIST K,MULTI,EXEC,EXEC", ","), extra...)
	for range 600 {
		words := strings.Fields(commands[r.IntN(len(commands))])
		for i, word := range words {
			switch word {
			case "K":
				words[i] = fmt.Sprint("{b}", r.IntN(12))
			case "N":
				words[i] = strconv.Itoa(1 + r.IntN(4))
			case "L":
				words[i] = strings.Repeat("v", 100+r.IntN(9000))
			}
		}
		c.do(words...)
	}
	c.do("EXEC")
}

func TestObserverSeesCommandsLoadsAndSyncs(t *testing.T) {
	t.Parallel()
	for seed, load := range []string{"disabled", "swapdb", "flush-before-load"} {
		t.Run(load, func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(uint64(seed), 0))
			p := mirrorOf(primary(t, 0, "appendonly", "yes", "maxmemory-policy", "allkeys-lru", "enable-debug-command", "yes"))
			replica := mirrorOf(serve(t, "repl-diskless-load", load, "event-loops", "2"))
			c, rc := p.node.dial(), replica.node.dial()
			writeRandomly(c, r)
			writeRandomly(rc, r)
			follow(t, rc, p.node.port)
			linked(t, rc)
			replica.requireEqual(t, "a full sync")
			for _, step := range []string{"DEBUG RELOAD", "DEBUG LOADAOF", "FLUSHALL ASYNC", "CONFIG SET maxmemory 1"} {
				writeRandomly(c, r, "SELECT 1", "SELECT 0", "SWAPDB 0 1", "MOVE K 1")
				p.requireEqual(t, "commands")
				replica.requireEqual(t, "replicated commands")
				require.Equal(t, "OK", c.do(strings.Fields(step)...))
				p.requireEqual(t, step)
			}
			eventually(t, func() bool { return c.do("DBSIZE") == "0" }, "eviction")
			p.requireEqual(t, "eviction")
		})
	}
}

func TestObserverSeesASlotMove(t *testing.T) {
	t.Parallel()
	nodes, moved := form(t, 2), slot.OfString("b")
	var mirrors []*mirror
	for _, n := range nodes {
		mirrors = append(mirrors, mirrorOf(n))
	}
	source, number := nodes[0].dial(), strconv.Itoa(int(moved))
	eventually(t, func() bool { return source.do("SET", "{b}", "1") == "OK" }, "the source serves")
	writeRandomly(source, rand.New(rand.NewPCG(1, 0)))
	target := nodes[1].dial().do("CLUSTER", "MYID")
	eventually(t, func() bool {
		return source.do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", number, number, "NODE", target) == "OK"
	}, "the export starts")
	for i, m := range mirrors {
		s, isTarget := m.node.store, i%2 == 1
		eventually(t, func() bool { return s.DBSize(0) > 0 == isTarget && !s.Hidden(moved) }, "node %d has finished the move", i)
		m.requireEqual(t, "the move")
		if isTarget {
			m.update(func() { require.True(t, m.wasHidden.Has(moved) && m.hidden.Empty()) })
		}
	}
}

// pausingObserver calls pause before it passes on a changed key.
type pausingObserver struct {
	*mirror
	pause func()
}

func (o pausingObserver) KeyChanged(db int, e store.Entry) {
	o.pause()
	o.mirror.KeyChanged(db, e)
}

// A search trusts the slots of its documents if the shard has the digest of the entry node.
func TestDigestOfNewGroupsFollowsTheObserver(t *testing.T) {
	t.Parallel()
	n := form(t, 1)[0]
	c := n.dial()
	eventually(t, func() bool { return c.do("SET", "shop:1", "v") == "OK" }, "the node serves")
	digests := make(chan uint64, 1)
	n.store.Observe(pausingObserver{mirrorOf(n), func() {
		go func() {
			digest, _ := n.cluster().Groups.Digest()
			digests <- digest
		}()
		assert.Never(t, func() bool { return len(digests) > 0 }, 100*time.Millisecond, time.Millisecond)
	}})
	eventually(t, func() bool { return c.do("KEYGROUP", "ADD", "shop", "shop:") == "OK" }, "the group is added")
	require.Equal(t, n.store.Groups().Digest(), <-digests)
}
