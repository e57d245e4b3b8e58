package crossshard

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// homeSlot has no owner, so every inquiry fails.
const homeSlot = 2

// isolatedPrimary is a Node that serves every slot and knows no other node.
type isolatedPrimary struct {
	nodeTimeout   atomic.Int64
	settingsReads atomic.Int64 // every tick reads the settings once
	view          topology.View
}

func (n *isolatedPrimary) Settings() Settings {
	n.settingsReads.Add(1)
	return Settings{NodeTimeout: time.Duration(n.nodeTimeout.Load())}
}
func (n *isolatedPrimary) View() *topology.View                          { return &n.view }
func (*isolatedPrimary) Route(...slot.Slot) (command.Verdict, slot.Slot) { return command.Verdict{}, 0 }
func (*isolatedPrimary) ShardLost(slot.Slot) bool                        { return false }
func (*isolatedPrimary) Leased() bool                                    { return true }
func (*isolatedPrimary) Committed() bool                                 { return false }
func (*isolatedPrimary) Waits() bool                                     { return false }
func (*isolatedPrimary) Commit(context.Context, txn.Durability) error    { return nil }
func (*isolatedPrimary) Syncs() bool                                     { return false }
func (*isolatedPrimary) Script(string) []byte                            { return nil }
func (*isolatedPrimary) Library(string) []byte                           { return nil }
func (*isolatedPrimary) Send(context.Context, bus.NodeID, [][]byte) Delivery {
	return Delivery{NotRun: true}
}

func (*isolatedPrimary) Begin(_ bus.NodeID, _ [][]byte, _ time.Duration, done func(Delivery)) {
	done(Delivery{NotRun: true})
}

// clockRig is a Service on the simulated time of a synctest bubble.
type clockRig struct {
	*Service
	t       *testing.T
	primary isolatedPrimary
}

// withIdleService runs f with a primary that has just had an idle tick, so that its next tick is as far away as possible.
func withIdleService(t *testing.T, f func(*clockRig)) {
	keyspace, err := store.New(store.Options{})
	require.NoError(t, err)
	defer keyspace.Close()
	table, err := command.New(nil)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		r := &clockRig{t: t}
		r.primary.nodeTimeout.Store(int64(15 * time.Second))
		r.primary.view.Owner = new(topology.SlotTable)
		r.primary.view.Owner[homeSlot] = topology.NoOwner
		r.Service = New(&r.primary, keyspace)
		r.Attach(dispatch.New(dispatch.Options{Table: table, Store: keyspace, ACL: acl.NewList(), Loops: 1}))
		defer r.Close()
		synctest.Wait()
		r.setTerm(1)
		r.advance(r.timeouts().Retry())
		f(r)
	})
}

func (r *clockRig) setTerm(number uint64) {
	var x store.Txn
	x.BeginAll(r.store, 0)
	defer x.End()
	r.SetTerm(number)
}

func (r *clockRig) advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (r *clockRig) prepare() {
	replies := make(chan txn.Response, 1)
	r.handle(&txn.Request{
		Kind: txn.Hold, Then: txn.Prepare, ID: txn.ID{Seq: 1}, Home: homeSlot, Lock: &txn.Lock{Slots: []slot.Slot{1}, Exclusive: true},
	}, nil, func(got txn.Response) { replies <- got })
	require.Equal(r.t, txn.OK, (<-replies).Status)
}

// requireIdle checks that the service ticks once per idleTick.
func (r *clockRig) requireIdle() {
	r.advance(idleTick)
	before := r.primary.settingsReads.Load()
	r.advance(10 * idleTick)
	require.EqualValues(r.t, 10, r.primary.settingsReads.Load()-before)
}

func TestTicksAreSlowOnlyWhileIdle(t *testing.T) {
	withIdleService(t, func(r *clockRig) {
		r.requireIdle()
		r.prepare()
		r.advance(r.timeouts().Retry())
		require.Equal(r.t, 1, r.Status().Held)
		r.handle(&txn.Request{Kind: txn.Release, ID: txn.ID{Seq: 1}}, nil, func(txn.Response) {})
		r.advance(r.timeouts().Retry())
		require.Zero(r.t, r.Status().Held)
		r.requireIdle()
	})
}

func TestPreparedUnitTimesOutOnTimeAfterIdleness(t *testing.T) {
	for _, nodeTimeout := range []time.Duration{15 * time.Second, 500 * time.Millisecond} {
		withIdleService(t, func(r *clockRig) {
			r.primary.nodeTimeout.Store(int64(nodeTimeout))
			limits := r.timeouts()
			r.prepare()
			r.advance(limits.Hold - 1)
			require.Zero(r.t, r.inquiries.Load())
			r.advance(limits.Retry())
			require.EqualValues(r.t, 1, r.inquiries.Load())
			r.advance(100 * limits.Retry())
			require.EqualValues(r.t, 101, r.inquiries.Load(), "the home does not answer")
		})
	}
}

func TestInheritedIntentIsInquiredAfterIdleness(t *testing.T) {
	withIdleService(t, func(r *clockRig) {
		r.record(&txn.Record{Intents: []*txn.Intent{{ID: txn.ID{Seq: 1}, Home: homeSlot, Slots: []slot.Slot{1}}}})
		r.setTerm(2)
		r.advance(r.timeouts().Retry())
		require.EqualValues(r.t, 1, r.inquiries.Load())
	})
}

func TestForgetIsSentAfterIdleness(t *testing.T) {
	withIdleService(t, func(r *clockRig) {
		var home bus.NodeID
		(&network{s: r.Service}).Send(string(home[:]), &txn.Request{Kind: txn.Forget, ID: txn.ID{Seq: 1}})
		r.advance(r.timeouts().Retry())
		require.Empty(r.t, r.finished.byHome)
	})
}
