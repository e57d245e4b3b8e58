package crossshard

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/plan"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// fakeShards is an entry node whose two shards answer each step after a millisecond. Request i writes slots 0 and i.
type fakeShards struct {
	isolatedPrimary
	held      slot.Slot // if not 0, a Hold for it waits a second, or until its Release
	resumes   time.Time // no step is answered earlier
	uncertain bool      // the answer to the Decide of a batch is lost

	mu      sync.Mutex // guards the fields below
	queued  map[txn.ID]*time.Timer
	decided []string // the requests of each transaction
}

func (n *fakeShards) Begin(_ bus.NodeID, argv [][]byte, _ time.Duration, done func(Delivery)) {
	r, _ := decode(argv[2], (*coder).request)
	got := txn.Response{Status: txn.OK}
	answer := func() {
		w := resp.NewWriter(nil, resp.RESP2)
		w.Bulk(encode(&got, (*coder).response))
		done(Delivery{Reply: w.Bytes()})
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if r.Kind == txn.Hold && n.held != 0 && slices.Contains(r.Lock.Slots, n.held) {
		got = txn.Response{Status: txn.Busy, Blocked: []slot.Slot{n.held}}
		n.queued[r.ID] = time.AfterFunc(time.Second, answer)
		return
	}
	if r.Kind == txn.Decide {
		for _, c := range r.Calls {
			got.Results = append(got.Results, c.Argv[0])
		}
		n.decided = append(n.decided, string(bytes.Join(got.Results, nil)))
		if n.uncertain && len(r.Calls) > 1 {
			got.Status = txn.Lost
		}
	}
	time.AfterFunc(max(time.Until(n.resumes), 0)+time.Millisecond, answer)
}

func (n *fakeShards) Send(_ context.Context, _ bus.NodeID, argv [][]byte) Delivery {
	r, _ := decode(argv[2], (*coder).request)
	n.mu.Lock()
	defer n.mu.Unlock()
	if timer := n.queued[r.ID]; timer != nil && timer.Stop() {
		timer.Reset(0)
	}
	return okIf(true)
}

// leavingClient abandons its request at a given time.
type leavingClient struct {
	silentClient
	at time.Time
}

func (c leavingClient) Abandoned(context.Context) bool  { return time.Now().After(c.at) }
func (c leavingClient) AwaitRetry(context.Context) bool { return true }

// Requests 1 and 2 start at once and take 4 ms. Requests 3 to 5 wait for them.
func TestBatchOutcomes(t *testing.T) {
	keyspace := emptyKeyspace(t)
	for name, c := range map[string]struct {
		held      slot.Slot
		uncertain bool
		leaves    map[int]int // by request, in ms
		decided   []string    // within 100 ms
		replies   string      // ? is uncertain, and - has no effect
	}{
		"no fault":                      {decided: []string{"1", "2", "345"}, replies: "12345"},
		"uncertain":                     {uncertain: true, decided: []string{"1", "2", "345"}, replies: "12???"},
		"the leader leaves the queue":   {leaves: map[int]int{3: 1}, decided: []string{"1", "2", "45"}, replies: "12-45"},
		"a member leaves while holding": {leaves: map[int]int{4: 5}, decided: []string{"1", "2", "3", "5"}, replies: "123-5"},
		"a member leaves when decided":  {leaves: map[int]int{4: 7}, decided: []string{"1", "2", "345"}, replies: "12345"},
		"a member meets a long hold":    {held: 4, decided: []string{"1", "2", "3", "5"}, replies: "123-5"},
	} {
		synctest.Test(t, func(t *testing.T) {
			node := &fakeShards{held: c.held, uncertain: c.uncertain, queued: map[txn.ID]*time.Timer{}}
			s := serviceOn(node, keyspace)
			defer s.Close()
			replies := []byte("-----")
			var clients sync.WaitGroup
			for i := 1; i <= len(replies); i++ {
				stay := time.Duration(cmp.Or(c.leaves[i], 200)) * time.Millisecond
				clients.Go(func() {
					if res := runWrite(t.Context(), s, i, stay); res.Status == txn.OK {
						replies[i-1] = res.Replies[0][0]
					} else if res.Status == txn.Lost {
						replies[i-1] = '?'
					}
				})
				synctest.Wait()
			}
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			decided := slices.Clone(node.decided)
			clients.Wait()
			require.ElementsMatch(t, c.decided, decided, name)
			require.Equal(t, c.replies, string(replies), name)
		})
	}
}

func emptyKeyspace(t *testing.T) *store.Store {
	keyspace, err := store.New(store.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { keyspace.Close() })
	return keyspace
}

func serviceOn(node *fakeShards, keyspace *store.Store) *Service {
	node.nodeTimeout.Store(int64(15 * time.Second))
	node.view.Owner = &topology.SlotTable{0, 1, 1, 1, 1, 1, 1, 1, 1, 1}
	node.view.Nodes = []topology.Node{{ID: bus.NodeID{1}, Shard: bus.ShardID{1}}, {ID: bus.NodeID{2}, Shard: bus.ShardID{2}}}
	return New(node, keyspace)
}

// runWrite runs request i for a client that leaves after stay.
func runWrite(ctx context.Context, s *Service, i int, stay time.Duration) txn.Result {
	write := plan.Command{Cmd: &command.Command{Flags: command.Write, Dist: dist.Spec{Traits: dist.Batchable}}}
	r := &Request{Client: leavingClient{at: time.Now().Add(stay)}}
	r.Commands, r.Groups = []plan.Command{write}, s.store.Groups()
	call := txn.Call{Argv: [][]byte{fmt.Append(nil, i)}}
	u := txn.Unit{Proto: resp.RESP2, Ops: []txn.Op{{Call: call, Write: true}, {Call: call, Slot: slot.Slot(i), Write: true}}}
	return s.runBatched(ctx, r, &plan.Plan{Unit: u})
}

// A client that times out sends its next writes on a new connection, and the old write must not overwrite them.
func TestWritesKeepTheirOrderThroughAStall(t *testing.T) {
	keyspace := emptyKeyspace(t)
	for stall := 300 * time.Millisecond; stall < 500*time.Millisecond; stall += 17 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			node := &fakeShards{resumes: time.Now().Add(stall)}
			s := serviceOn(node, keyspace)
			defer s.Close()
			var clients sync.WaitGroup
			for wave := 1; wave <= 9; wave++ {
				for range 12 {
					clients.Go(func() { runWrite(t.Context(), s, wave, time.Minute) })
				}
				time.Sleep(60 * time.Millisecond)
			}
			clients.Wait()
			require.Len(t, strings.Join(node.decided, ""), 9*12)
			// Two transactions are admitted at a time, and fakeShards does not order them.
			for i := 3; i < len(node.decided); i++ {
				require.LessOrEqual(t, node.decided[i-3][0], node.decided[i][0], "%v: %v", stall, node.decided)
			}
		})
	}
}

func TestUncontendedBatchWaitsOnceForALongHold(t *testing.T) {
	keyspace := emptyKeyspace(t)
	synctest.Test(t, func(t *testing.T) {
		s := serviceOn(&fakeShards{held: 4, queued: map[txn.ID]*time.Timer{}}, keyspace)
		defer s.Close()
		request := &Request{Client: leavingClient{at: time.Now().Add(time.Hour)}}
		request.Groups = s.store.Groups()
		call := txn.Call{Argv: [][]byte{{'4'}}}
		u := &txn.Unit{Proto: resp.RESP2, Ops: []txn.Op{{Call: call, Write: true}, {Call: call, Slot: 4, Write: true}}}
		began := time.Now()
		res := s.attemptBatch([]member{{Request: &batchRequest{Request: request, ctx: t.Context()}, Unit: u}})
		require.Equal(t, txn.Busy, res.Status)
		require.Equal(t, s.batching.blockedAfter(s.timeouts()), time.Since(began))
	})
}
