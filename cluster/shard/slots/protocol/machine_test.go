package protocol

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// These tests cover what the simulator lacks: malformed streams, disk errors and shutdowns.

var errTest = errors.New("test")

// busyFiles are always newer than the copy.
type busyFiles struct{}

func (busyFiles) Persistent() bool { return true }
func (busyFiles) Logged() bool     { return true }
func (busyFiles) AsOf() time.Time  { return time.Unix(1, 0) }

// script drives one end of a job that moves slot 0 from node 0 to node 1.
type script struct {
	t *testing.T
	m *Machine
	Input
}

func newScript(t *testing.T, machine func(Job) *Machine, me int) *script {
	v := &topology.View{Me: me, Role: topology.RolePrimary, Owner: new(topology.SlotTable), SlotVer: 1, Protocol: 2}
	for i := range byte(2) {
		v.Nodes = append(v.Nodes, topology.Node{ID: bus.NodeID{i + 1}, Shard: bus.ShardID{i + 1}, Role: topology.RolePrimary})
	}
	v.Self, v.Shard = v.Nodes[me].ID, v.Nodes[me].Shard
	return &script{t, machine(Job{Slots: new(oneSlot(0)), Peer: v.Nodes[1-me].ID, Files: busyFiles{}}), Input{View: v}}
}

// after ends the last action with err, and expects ops, all but the last of which succeed.
func (s *script) after(err error, ops ...Op) (last Action) {
	s.t.Helper()
	for i, op := range ops {
		s.Err, s.Forwarded, err = err, s.Forwarded+1, nil
		last = s.m.Next(s.Input)
		require.Equal(s.t, op, last.Op, "action %d: %v", i, last.Err)
	}
	return last
}

func (s *script) receive(f Frame, ops ...Op) Action {
	s.t.Helper()
	s.after(nil, Receive)
	s.Frame = f
	return s.after(nil, ops...)
}

func begunTarget(t *testing.T) *script {
	s := newScript(t, NewTarget, 1)
	s.receive(Frame{Kind: FrameBegin, Payload: s.View.Shard[:]}, AwaitMap, AwaitRelease, AwaitServing, CheckWritable, MarkIncoming, Reply)
	return s
}

func TestSourceWithUnansweredProposals(t *testing.T) {
	s := newScript(t, NewSource, 0)
	s.after(nil, AwaitRelease, Connect, Call, Copy)
	for range StoreRounds {
		s.after(nil, Flush, Call, AwaitStored, Flush)
	}
	s.after(nil, LogExport, Commit, Call, Converge, DrainTransactions, Freeze, SendLibraries, Flush, Call, CommitFrozen, Propose)
	s.after(errTest, Fence)
	s.after(errTest, Backoff, Fence)
	s.View.SlotVer = 2
	require.EqualValues(t, 2, s.after(nil, SendLibraries, Flush, Call, CommitFrozen, Propose).Version)
	s.View.SlotVer, s.View.Owner[0] = 3, 1
	require.NoError(t, s.after(errTest, Finish).Err)
}

func TestTargetFencesUntilShutdown(t *testing.T) {
	s, shutdown := begunTarget(t), errors.New("shutdown")
	s.receive(Frame{Kind: FrameSync, Number: SyncVolatile}, StartStore, Commit, Reply)
	s.receive(Frame{Kind: FrameCommands, Payload: make([]byte, SyncBytes)}, Apply, Commit, Reply)
	s.receive(Frame{Kind: FrameReady, Number: 1}, AwaitMap, CheckWritable, SyncTail, CommitFrozen)
	s.after(errTest, HangUp, AwaitDecision, Fence)
	s.after(errTest, Backoff)
	require.Equal(t, shutdown, s.after(shutdown, Finish).Err)
}

func TestTargetRefusals(t *testing.T) {
	store := Frame{Kind: FrameSync, Number: SyncVolatile}
	require.ErrorContains(t, newScript(t, NewTarget, 1).receive(store, HangUp, Finish).Err, "unexpected frame")
	require.ErrorContains(t, newScript(t, NewTarget, 1).receive(Frame{Kind: FrameBegin}, HangUp, Finish).Err, "another shard")
	require.ErrorContains(t, begunTarget(t).receive(Frame{Kind: FrameBegin}, HangUp, Finish).Err, "unexpected frame")

	s := begunTarget(t)
	require.EqualValues(t, AckStoring, s.receive(store, StartStore, Commit, Reply).Frame.Number)
	require.ErrorContains(t, s.receive(store, HangUp, Finish).Err, "twice")

	s = begunTarget(t)
	s.receive(store, StartStore, Commit)
	s.Stored, s.StoreErr = true, errTest
	require.Equal(t, errTest, s.after(nil, HangUp, Finish).Err)

	s = begunTarget(t)
	s.Flushed = true
	require.Equal(t, ErrFlushed, s.receive(Frame{Kind: FrameReady, Number: 1}, HangUp, Finish).Err)
}
