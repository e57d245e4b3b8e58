//go:build integration

package cluster

import (
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

var (
	faultRounds = flag.Int("crossshard.rounds", 1, "how often TestCrossShardUnderFaults repeats its faults")
	linkDelay   = flag.Duration("crossshard.delay", 0, "the longest delay that TestCrossShardUnderFaults adds to a message between nodes")
)

var (
	accounts     = []string{"{a}account", "{b}account", "{c}account", "{d}account", "{f}account", "{g}account"}
	registerKeys = [...]string{"{a}register", "{b}register", "{c}register", "{k}register"}
	lists        = []string{"{a}list", "{b}list", "{g}list"}
)

// values are the states of all registers. In an operation, "" stands for a register that it does not use.
type values [len(registerKeys)]string

// workload runs three kinds of clients on endpoints: transfers between accounts with audits of the sum, moves between lists, and
// reads and writes of registers, whose history it records.
type workload struct {
	t         *testing.T
	endpoints []string
	began     time.Time
	cancel    context.CancelFunc
	clients   sync.WaitGroup

	transfers, audits, wrongSums, operations atomic.Int64

	mu      sync.Mutex
	history history
}

type history []porcupine.Operation

func startWorkload(t *testing.T, endpoints []string) *workload {
	require.NoError(t, proc.Send(endpoints[0], client.Options{}, append([]string{"DEL"}, registerKeys[:]...))[0].Err())
	ctx, cancel := context.WithCancel(t.Context())
	w := &workload{t: t, endpoints: endpoints, began: time.Now(), cancel: cancel}
	for _, step := range []func(*client.Client) error{w.transfer, w.transferIfUnchanged, w.audit, w.move, w.access, w.access, w.access} {
		w.clients.Go(func() { w.repeat(ctx, step) })
	}
	t.Cleanup(func() { w.stop() })
	return w
}

// repeat runs step, and connects to another node after an error.
func (w *workload) repeat(ctx context.Context, step func(*client.Client) error) {
	for ctx.Err() == nil {
		c, err := client.Dial(ctx, w.endpoints[rand.IntN(len(w.endpoints))], client.Options{IOTimeout: proc.Patience})
		for n := 0; err == nil && ctx.Err() == nil && n < 100; n++ {
			err = step(c)
			time.Sleep(time.Duration(rand.IntN(2000)) * time.Microsecond) // leaves CPU time to the other tests
		}
		if c != nil {
			_ = c.Close()
		}
	}
}

func (w *workload) stop() history {
	w.cancel()
	w.clients.Wait()
	return w.history
}

func (w *workload) awaitProgress() {
	for _, counter := range []*atomic.Int64{&w.transfers, &w.audits, &w.operations} {
		goal := counter.Load() + 20
		proc.Await(w.t, "progress of all clients", func() bool { return counter.Load() >= goal })
	}
}

func twoOf(keys []string) (from, to string) {
	order := rand.Perm(len(keys))
	return keys[order[0]], keys[order[1]]
}

func (w *workload) exec(c *client.Client, commands ...[]string) error {
	replies, err := c.Pipeline(slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}}))
	if err == nil && len(replies[len(replies)-1].Elems) == len(commands) {
		w.transfers.Add(1)
	}
	return err
}

func (w *workload) transfer(c *client.Client) error {
	from, to := twoOf(accounts)
	if rand.IntN(2) == 0 {
		const add = "return redis.call('INCRBY', KEYS[1], ARGV[1])"
		return w.exec(c, proc.Words("EVAL", add, 1, from, -5), proc.Words("EVALSHA", digest(add), 1, to, 5))
	}
	return w.exec(c, []string{"DECRBY", from, "7"}, []string{"INCRBY", to, "7"})
}

// transferIfUnchanged computes the balances itself, so a WATCH that misses a change breaks the sum.
func (w *workload) transferIfUnchanged(c *client.Client) error {
	from, to := twoOf(accounts)
	replies, err := c.Pipeline([][]string{{"UNWATCH"}, {"WATCH", from, to}, {"MGET", from, to}})
	if err != nil || replies[1].Err() != nil || replies[2].Err() != nil {
		return err
	}
	source, _ := replies[2].Elems[0].Number()
	target, _ := replies[2].Elems[1].Number()
	return w.exec(c, proc.Words("SET", from, source-3), proc.Words("SET", to, target+3))
}

func balance(reply resp.Value) (sum int64) {
	for _, v := range reply.Elems {
		n, _ := v.Number()
		sum += n
	}
	return sum
}

func (w *workload) audit(c *client.Client) error {
	reply, err := c.Do(append([]string{"MGET"}, accounts...)...)
	if err == nil && reply.Err() == nil {
		w.audits.Add(1)
		if balance(reply) != 0 {
			w.wrongSums.Add(1)
		}
	}
	return err
}

func (w *workload) move(c *client.Client) error {
	from, to := twoOf(lists)
	_, err := c.Do("BLMOVE", from, to, "LEFT", "RIGHT", "0.01")
	return err
}

// access writes or reads one or several registers. A single one takes the path of an ordinary command.
func (w *workload) access(c *client.Client) error {
	var written, read values
	used, write := rand.Perm(len(registerKeys))[:1+rand.IntN(len(registerKeys))], rand.IntN(2) == 0
	argv, unique := []string{"MGET"}, strconv.FormatUint(rand.Uint64(), 36)
	for _, i := range used {
		argv = append(argv, registerKeys[i])
		if write {
			argv, written[i] = append(argv, unique), unique
		}
	}
	if write {
		argv[0] = "MSET"
	}
	o := porcupine.Operation{Input: written, Call: int64(time.Since(w.began)), Return: math.MaxInt64}
	reply, err := c.Do(argv...)
	if err == nil && reply.Err() == nil {
		o.Return = int64(time.Since(w.began))
		w.operations.Add(1)
		for k, v := range reply.Elems {
			read[used[k]] = proc.Text(v)
		}
	}
	o.Output = read
	w.mu.Lock()
	defer w.mu.Unlock()
	w.history = append(w.history, o)
	return err
}

// linearizable treats all registers as one object, which makes linearizability the same as strict serializability.
func (h history) linearizable(t *testing.T) bool {
	seen := map[string]bool{}
	for _, o := range h {
		for _, v := range o.Output.(values) {
			seen[v] = v != ""
		}
	}
	// An operation without a reply, whose value no client has read, fits at the end of any order.
	h = slices.DeleteFunc(slices.Clone(h), func(o porcupine.Operation) bool {
		written := o.Input.(values)
		return o.Return == math.MaxInt64 && !slices.ContainsFunc(written[:], func(v string) bool { return seen[v] })
	})
	result := porcupine.CheckOperationsTimeout(porcupine.Model{
		Init: func() any { return values{"(nil)", "(nil)", "(nil)", "(nil)"} },
		Step: func(state, input, output any) (bool, any) {
			now := state.(values)
			for i := range now {
				if read := output.(values)[i]; read != "" && read != now[i] {
					return false, state
				}
				if written := input.(values)[i]; written != "" {
					now[i] = written
				}
			}
			return true, now
		},
	}, h, proc.Patience)
	require.NotEqual(t, porcupine.Unknown, result, "the checker timed out")
	return result == porcupine.Ok
}

func TestCrossShardUnderFaults(t *testing.T) {
	t.Parallel()
	for _, loops := range []string{"1", "3"} {
		t.Run(loops+" event loops", func(t *testing.T) {
			t.Parallel()
			port := strconv.Itoa(proc.FreePort(t))
			s := newSplit(t, 6, "--cluster-consistency", "strict", "--cluster-node-timeout", "1000", "--appendonly", "yes",
				"--event-loops", loops, "--cluster-endpoint-port", port)
			s.network.Delay(*linkDelay)
			var endpoints []string
			for _, n := range s.Nodes {
				endpoints = append(endpoints, net.JoinHostPort(n.Host, port))
			}
			dialogueWith(t, endpoints[0]).do("RPUSH " + lists[0] + " 0 1 2 3 4 5 6 7 8 9")
			w := startWorkload(t, endpoints)
			hot := startHotLogs(t, endpoints[5])
			for range *faultRounds {
				for _, fault := range []func(*split){killPrimary, reshardAccounts, isolatePrimary, handOver} {
					w.awaitProgress()
					awaitBatches(s.Nodes[5])
					fault(s)
					s.AwaitReady()
				}
			}
			w.awaitProgress()
			awaitBatches(s.Nodes[5])
			h := w.stop()
			hot.check()
			require.Zero(t, w.wrongSums.Load(), "of %d audits", w.audits.Load())
			require.True(t, h.linearizable(t), "a history of %d operations", len(h))

			final := dialogueWith(t, endpoints[0])
			final.do(fmt.Sprintf("MULTI;LRANGE %s 0 -1;LRANGE %s 0 -1;LRANGE %s 0 -1", lists[0], lists[1], lists[2]))
			final.send("EXEC")
			var elements []string
			for _, list := range final.value().Elems {
				elements = append(elements, list.Texts()...)
			}
			require.ElementsMatch(t, []string{"0", "1", "2", "3", "4", "5", "6", "7", "8", "9"}, elements)
			s.AwaitAll("has no transaction left", func(n *proc.Node) bool {
				return n.Number("cross_shard_held")+n.Number("cross_shard_prepared")+n.Number("cross_shard_decisions") == 0
			})
			t.Logf("%d transfers, %d audits, %d operations on registers", w.transfers.Load(), w.audits.Load(), len(h))
		})
	}
}

// primaryOf returns the index of the node that serves key.
func (s *split) primaryOf(key string) (at int) {
	s.Await("a primary of "+key, func() bool {
		at = slices.IndexFunc(s.Nodes, func(n *proc.Node) bool { return n.Running() && n.Do("EXISTS", key)[0] != '-' })
		return at >= 0
	})
	return at
}

func killPrimary(s *split) {
	key := accounts[rand.IntN(len(accounts))]
	victim := s.Nodes[s.primaryOf(key)]
	s.Kill(victim)
	s.primaryOf(key)
	victim.Start()
}

func handOver(s *split) {
	at := s.primaryOf(accounts[rand.IntN(len(accounts))])
	s.Await("a handover", func() bool {
		for _, n := range s.Nodes {
			if n.Info("master_host") == s.hosts[at] {
				n.Do("CLUSTER", "FAILOVER")
			}
		}
		return proc.Poll(time.Second, func() bool { return s.Nodes[at].Info("role") == "slave" })
	})
}

func isolatePrimary(s *split) {
	key := accounts[rand.IntN(len(accounts))]
	victim := s.primaryOf(key)
	s.isolate(victim)
	s.Await("a successor", func() bool {
		return slices.ContainsFunc(s.Nodes, func(n *proc.Node) bool {
			return n != s.Nodes[victim] && n.ClusterInfo("cluster_state") == "ok" && n.View(s.Nodes[victim]).Slots.Empty()
		})
	})
	s.heal()
	s.Nodes[victim].AwaitInfo("role", "slave")
}

// reshardAccounts moves one slot of the workload to another shard atomically, and one key by key.
func reshardAccounts(s *split) {
	for _, tag := range []string{"a", "b"} {
		from, at := s.Nodes[s.primaryOf(tag)], int(slot.OfString(tag))
		to := s.Nodes[slices.IndexFunc(s.Nodes, func(n *proc.Node) bool { return n != from && n.Info("role") == "master" })]
		if tag == "a" {
			from.Await("the handoff", func() bool {
				from.Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", at, at, "NODE", to.ID) // refused while a job runs
				return strings.HasPrefix(from.Do("EXISTS", tag), "-MOVED")
			})
			continue
		}
		to.MustRetry("CLUSTER", "SETSLOT", at, "IMPORTING", from.ID)
		from.MustRetry("CLUSTER", "SETSLOT", at, "MIGRATING", to.ID)
		from.Await("an empty slot", func() bool {
			keys := from.MustReply("CLUSTER", "GETKEYSINSLOT", at, 100).Texts()
			if len(keys) > 0 {
				from.Do("MIGRATE", to.Host, to.Port, "", 0, 5000, "REPLACE", "KEYS", keys)
			}
			return len(keys) == 0
		})
		to.MustRetry("CLUSTER", "SETSLOT", at, "NODE", to.ID)
		from.MustRetry("CLUSTER", "SETSLOT", at, "NODE", to.ID)
	}
}
