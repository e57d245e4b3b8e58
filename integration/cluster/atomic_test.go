//go:build integration

package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// slowRate keeps a job in its copy phase for minutes.
const slowRate = 1000

// lastJob returns a field of the node's newest atomic migration.
func lastJob(p *proc.Node, field string) string {
	c := dial(p)
	defer func() { _ = c.Close() }()
	jobs, _ := c.Do(p.T.Context(), "CLUSTER", "GETSLOTMIGRATIONS").Slice()
	if len(jobs) == 0 {
		return ""
	}
	fields := jobs[0].([]any)
	return fmt.Sprint(fields[slices.Index(fields, any(field))+1])
}

func awaitJob(p *proc.Node, state string) {
	p.T.Helper()
	p.Await("the job is "+state, func() bool { return lastJob(p, "state") == state })
}

func awaitClean(p *proc.Node) {
	p.T.Helper()
	p.Await("ends its job", func() bool { return p.Info("slot_migrations_active") == "0" })
	p.Await("no slot in transit", func() bool { return p.Info("slot_migration_transit_slots") == "0" })
}

func (m *slotMove) export(rate int) {
	m.T.Helper()
	require.Equal(m.T, "OK", m.source.Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 9, "NODE", m.target.ID, "RATE", rate))
}

// stage starts a slow job and waits until the target has some of its keys.
func (m *slotMove) stage() {
	m.T.Helper()
	m.export(slowRate)
	m.target.Await("has staged keys", func() bool { return m.target.Info("db0") != "" })
}

// repeat runs Lua statements n times on the source, with the counter i and the key prefix k of slot 0.
func (m *slotMove) repeat(n int, statements string) {
	m.T.Helper()
	script := fmt.Sprintf("local k, call = KEYS[1], redis.call for i = 1, %d do %s end return 1", n, statements)
	require.Equal(m.T, "1", m.source.Do("EVAL", script, 1, inSlot0("")))
}

func (m *slotMove) fill() { m.repeat(5000, "call('SET', k..i, string.rep('v', 200))") }

func TestRateLimitsACopySmallerThanAFrame(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.repeat(20, "call('SET', k..i, string.rep('v', 100))")
	start := time.Now()
	m.export(slowRate)
	awaitJob(m.source, "success")
	require.Greater(t, time.Since(start), 20*100*time.Second/slowRate)
}

func TestAtomicMigrationKeepsEveryType(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1)
	for size, n := range map[string]int{"small": 5, "large": 8000} {
		m.repeat(n, `local k, v = k..'`+size+`', 'a value of some length '..i
			call('APPEND', k..'string', v) call('INCR', k..'int') call('RPUSH', k..'list', v, i) call('SADD', k..'set', v)
			call('SADD', k..'ints', i) call('ZADD', k..'zset', i / 7, v, '-inf', 'least') call('HSET', k..'hash', i, v)
			call('HSET', k..'timed', i, v) call('XADD', k..'stream', i, 'f', v, 'g', i) call('PFADD', k..'hll', v)
			call('SADDEX', k..'members', 'PXAT', 4102444800000 + i, 'MEMBERS', 1, v)
			if i == 4 then
				call('HPEXPIREAT', k..'timed', 4102444800000, 'FIELDS', 1, 2) call('PEXPIREAT', k..'zset', 4102444800001)
				call('XGROUP', 'CREATE', k..'stream', 'g', 0) call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', k..'stream', '>')
				call('XDEL', k..'stream', 2) call('XNACK', k..'stream', 'g', 'FAIL', 'IDS', 2, 3, 2)
			end`)
		stream := inSlot0(size) + "stream"
		require.Equal(t, "OK", m.source.Do("XCFGSET", stream, "IDMP-DURATION", 9999))
		require.Regexp(t, `^\d+-0$`, m.source.Do("XADD", stream, "IDMP", "producer", "message", "*", "f", "v"))
	}
	require.Equal(t, "lib", m.source.Do("FUNCTION", "LOAD", functionLibrary("lib", "v1")))
	describe := func(p *proc.Node) []string {
		all := []string{p.Do("DEBUG", "DIGEST"), p.Do("DBSIZE"), p.Do("FCALL", "lib", 1, inSlot0(""))}
		for _, k := range []string{inSlot0("small"), inSlot0("large")} {
			_, stream, _ := strings.Cut(p.Do("XINFO", "STREAM", k+"stream"), "last-generated-id")
			all = append(all, stream, p.Do("XINFO", "GROUPS", k+"stream"), p.Do("XPENDING", k+"stream", "g"),
				p.Do("HPEXPIRETIME", k+"timed", "FIELDS", 2, 1, 2), p.Do("PEXPIRETIME", k+"zset"),
				p.Do("SPEXPIRETIME", k+"members", "MEMBERS", 1, "a value of some length 3"))
		}
		return all
	}
	want := describe(m.source)
	requireMoved := func(from, to *proc.Node) {
		t.Helper()
		awaitJob(from, "success")
		awaitJob(to, "success")
		require.Equal(t, want, describe(to))
		awaitClean(from)
		m.ReplicaOf(from).AwaitCaughtUp(from)
		m.ReplicaOf(to).AwaitCaughtUp(to)
		awaitClean(m.ReplicaOf(to))
		require.Equal(t, want[0], m.ReplicaOf(to).Do("DEBUG", "DIGEST"))
		require.Empty(t, from.Info("db0")+m.ReplicaOf(from).Info("db0"))
	}
	blocked := make(chan string)
	go func() { blocked <- m.source.Do("BLPOP", inSlot0("absent"), 0) }()
	m.source.Await("blocked", func() bool { return m.source.Info("blocked_clients") == "1" })
	m.export(0)
	requireMoved(m.source, m.target)
	require.Equal(t, "-MOVED 0 "+m.target.Addr(), <-blocked)
	require.Equal(t, want[1], lastJob(m.source, "keys_done"))

	id := m.source.Do("CLUSTER", "MIGRATION", "IMPORT", 0, 4, 5, 9)
	awaitJob(m.source, "success")
	requireMoved(m.target, m.source)
	require.Contains(t, m.target.Do("CLUSTER", "MIGRATION", "STATUS", "ID", id), "operation migrate state completed")

	for _, cli := range proc.Peers(t, "valkey-cli") {
		m.MustRun(cli, "--cluster", "reshard", m.source.Addr(), "--cluster-from", m.source.ID, "--cluster-to", m.target.ID,
			"--cluster-slots", "1", "--cluster-yes", "--cluster-use-atomic-slot-migration")
		require.Equal(t, "0-0", lastJob(m.source, "slot_ranges"))
		requireMoved(m.source, m.target)
	}
}

// Clients that understand only MOVED write while their slot moves back and forth.
func TestAtomicMigrationUnderWrites(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.fill()
	var stop atomic.Bool
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop.Store(true)
	for w := range 3 {
		here, there := dial(m.source), dial(m.target)
		writers.Go(func() {
			defer func() { _, _ = here.Close(), there.Close() }()
			name := func(n int64) string { return inSlot0(fmt.Sprint("counter", w, ":", n)) }
			for n := int64(0); !stop.Load(); {
				replies, err := here.TxPipelined(t.Context(), func(p redis.Pipeliner) error {
					p.Incr(t.Context(), name(n))
					p.Rename(t.Context(), name(n), name(n+1))
					return nil
				})
				if redis.HasErrorPrefix(err, "MOVED") || redis.HasErrorPrefix(err, "EXECABORT") {
					here, there = there, here
					continue
				}
				n++
				if !assert.NoError(t, err) || !assert.Equal(t, n, replies[0].(*redis.IntCmd).Val()) {
					return
				}
			}
		})
	}
	m.source.Await("all writers run", func() bool { return m.source.Do("DBSIZE") == "5006" })
	for range 10 {
		m.export(20e6)
		awaitJob(m.source, "success")
		awaitJob(m.target, "success")
		require.Equal(t, "5006", m.target.Do("DBSIZE"))
		require.Equal(t, "0", m.source.Do("DBSIZE"))
		require.NotRegexp(t, "ASK|TRYAGAIN|CLUSTERDOWN", m.source.Do("INFO", "errorstats"))
		m.source, m.target = m.target, m.source
	}
}

func TestAtomicMigrationAborts(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--appendonly", "yes", "--cluster-node-timeout", "3000")
	m.fill()
	requireAborted := func(state, message string) {
		t.Helper()
		awaitJob(m.source, state)
		require.Contains(t, lastJob(m.source, "message"), message)
		awaitClean(m.target)
		require.Empty(t, m.target.Info("db0"))
		require.Equal(t, "5003", m.source.Do("DBSIZE"))
		require.NotContains(t, m.target.Do("CLUSTER", "NODES"), "[")
	}

	m.stage()
	for command, want := range map[string]string{
		"DBSIZE": "0", "KEYS *": "[]", "SCAN 0": "[0 []]", "RANDOMKEY": "(nil)", "CLUSTER COUNTKEYSINSLOT 0": "0", "CLUSTER GETKEYSINSLOT 0 1": "[]",
		"GET " + inSlot0("1"):                   "-MOVED 0 " + m.source.Addr(),
		"CLUSTER SETSLOT 0 NODE " + m.target.ID: "-ERR Slot import in progress.",
		"TRIMSLOTS RANGES 1 0 0":                "-ERR Slot import in progress.",
		"CLUSTER MIGRATION IMPORT 9 10":         "-ERR overlapping import exists for slot range: 9-10",
	} {
		var args []any
		for word := range strings.FieldsSeq(command) {
			args = append(args, word)
		}
		assert.Equal(t, want, m.target.Do(args...), command)
	}
	require.Equal(t, "5003", lastJob(m.source, "keys_total"))
	require.Equal(t, "OK", m.source.Do("CLUSTER", "CANCELSLOTMIGRATIONS"))
	requireAborted("cancelled", "operator")

	m.stage()
	require.Equal(t, "OK", m.target.Do("FLUSHALL"))
	requireAborted("failed", "flushed")

	require.Equal(t, "OK", m.target.Do("CONFIG", "SET", "maxmemory", 1<<20))
	m.export(0)
	requireAborted("failed", "OOM")
	require.Equal(t, "OK", m.target.Do("CONFIG", "SET", "maxmemory", 0))

	require.Equal(t, "OK", m.target.Do("CONFIG", "SET", "min-replicas-to-write", 1))
	m.export(0)
	requireAborted("failed", "NOREPLICAS")
	require.Equal(t, "OK", m.target.Do("CONFIG", "SET", "min-replicas-to-write", 0))

	m.stage()
	require.Contains(t, m.target.Do("BGREWRITEAOF"), "started")
	m.target.Await("rewritten", func() bool { return m.target.Info("aof_rewrite_in_progress") == "0" })
	m.target.Kill()
	m.target.Start()
	requireAborted("failed", "lost the connection")
	require.NotEqual(t, "0", m.target.Info("slot_migration_trimmed_keys"))

	require.Equal(t, "-ERR the slot 0 is served by this node", m.source.Do("TRIMSLOTS", "RANGES", 1, 0, 0))
	require.Equal(t, "OK", m.source.Do("CLUSTER", "FLUSHSLOT", 0))
	require.Equal(t, "0", m.source.Do("DBSIZE"))
}

// The tool finishes after a primary is killed during the copy, or while the slots are frozen and the handoff is undecided.
func TestAtomicMigrationSurvivesKills(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"source copying", "target copying", "source frozen", "target frozen"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newSlotMove(t, 1, "--cluster-consistency", "strict", "--cluster-node-timeout", "3000", "--cluster-strict-ack-timeout", "2500")
			m.fill()
			role, phase, _ := strings.Cut(name, " ")
			end := map[string]**proc.Node{"source": &m.source, "target": &m.target}[role]
			victim, successor := *end, m.ReplicaOf(*end)
			if phase == "frozen" { // the voters accept the handoff, but the source does not hear of it
				m.dropPackets("slot-accepted")
			}
			var acked atomic.Int64
			var stop atomic.Bool
			var writer sync.WaitGroup
			defer stop.Store(true)
			client := m.client()
			writer.Go(func() {
				for ; !stop.Load(); time.Sleep(time.Millisecond) {
					if client.SAdd(t.Context(), inSlot0("log"), acked.Load()).Err() == nil {
						acked.Add(1)
					}
				}
			})
			tool := proc.Prepare(t, proc.Binary(), "cluster", "reshard", m.Nodes[2].Addr(), "--from", m.source.ID, "--to", m.target.ID,
				"--slots", "10", "--rate", "1", "--yes")
			tool.Start()
			m.target.Await(phase, func() bool {
				return m.target.Info("db0") != "" && (phase == "copying" || lastJob(m.target, "state") == "failover-requested")
			})
			victim.Kill()
			m.dropPackets("-1")
			*end = successor
			victim.Start()
			require.Zero(t, tool.Code(2*proc.Patience), tool.Out.String())
			stop.Store(true)
			writer.Wait()
			logged, err := strconv.ParseInt(m.target.Do("SCARD", inSlot0("log")), 10, 64)
			require.NoError(t, err)
			require.GreaterOrEqual(t, logged, acked.Load())
			require.Equal(t, "5004", m.target.Do("DBSIZE"))
			awaitClean(m.source)
			require.Empty(t, m.source.Info("db0"))
		})
	}
}

func (m *slotMove) dropPackets(kind string) {
	for _, p := range m.Nodes {
		if !p.HasEnded() {
			require.Equal(m.T, "OK", p.Do("DEBUG", "DROP-CLUSTER-PACKET-FILTER", kind))
		}
	}
}

func TestRebalanceByMemoryAndDrain(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	require.Equal(t, "1", m.source.Do("EVAL", "for i = 1, 9000 do redis.pcall('SET', i, string.rep('v', 200)) end return 1", 0))
	count := func(p *proc.Node) int { n, _ := strconv.Atoi(p.Do("DBSIZE")); return n }
	total := count(m.source)
	added := newGrid(t, 1).Nodes[0]
	m.Tool("add-node", added.Addr(), m.source.Addr(), "--yes")
	m.Tool("rebalance", m.source.Addr(), "--by", "memory", "--use-empty-masters", "--yes")
	for _, p := range append(m.Nodes, added) {
		require.InEpsilon(t, total/4, count(p), 0.05)
	}
	require.Contains(t, m.Tool("rebalance", m.source.Addr(), "--by", "memory", "--yes"), "Nothing to move")
	m.Tool("del-node", m.source.Addr(), m.source.ID, "--drain", "--yes")
	require.Equal(t, total, count(m.Nodes[1])+count(m.Nodes[2])+count(added))
	require.Equal(t, "3", added.ClusterInfo("cluster_known_nodes"))
}
