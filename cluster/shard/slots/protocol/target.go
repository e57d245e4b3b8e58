package protocol

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// SyncBytes is how far an import runs ahead of the target's replicas.
const SyncBytes = 2 << 20

// target has the states of one attempt to import. It handles frames until the link ends; only the slot map tells whether the job
// has succeeded.
type target struct {
	Machine
	Job
	shard    bus.ShardID
	begun    bool
	unsynced int    // bytes of commands since the last periodic commit
	storing  bool   // the source has asked to store the copy
	tail     bool   // writes were applied since the last such request
	ready    uint64 // the last map version at which the source may propose the handoff; 0 if none
	reason   error  // why the link has ended
}

// NewTarget returns the machine of the node that imports the slots.
func NewTarget(j Job) *Machine {
	t := &target{Job: j}
	t.next, t.abort = t.receive, func(in Input) Action { return t.hangUp(in.Err) }
	return &t.Machine
}

func (t *target) receive(Input) Action { return t.run(t.handle, Action{Op: Receive}) }

func (t *target) handle(in Input) Action {
	f := in.Frame
	switch {
	case t.begun == (f.Kind == FrameBegin): // it comes first, and once
	case f.Kind == FrameBegin:
		return t.begin(in)
	case in.Flushed:
		return t.hangUp(ErrFlushed)
	case f.Kind == FrameSize, f.Kind == FrameLibrary, f.Kind == FramePositions, f.Kind == FrameCommands:
		return t.apply(f)
	case f.Kind == FrameSync && f.Number == SyncCommit:
		return t.run(t.acknowledge, Action{Op: Commit})
	case f.Kind == FrameSync:
		return t.store(in)
	case f.Kind == FrameReady:
		return t.run(t.confirm, Action{Op: AwaitMap, Version: f.Number})
	}
	return t.hangUp(fmt.Errorf("unexpected frame %q %d from the source", f.Kind, f.Number))
}

// acknowledge ends each frame, and reports the progress of the last request to store the copy.
func (t *target) acknowledge(in Input) Action {
	if in.StoreErr != nil {
		return t.hangUp(in.StoreErr)
	}
	ack := Frame{Kind: FrameAck, Number: AckStoring}
	if in.Stored {
		ack.Number = AckStored
	}
	if in.Frame.Kind == FrameReady && len(in.Frame.Payload) > 0 {
		ack.Payload = in.Mark
	}
	return t.run(t.receive, Action{Op: Reply, Frame: ack})
}

func (t *target) begin(in Input) Action {
	t.begun, t.shard = true, in.View.Shard
	if !bytes.Equal(in.Frame.Payload, t.shard[:]) {
		return t.hangUp(errors.New("the node has moved to another shard"))
	}
	return t.run(t.markIncoming, Action{Op: AwaitMap, Version: in.Frame.Number}, Action{Op: AwaitRelease})
}

func (t *target) markIncoming(in Input) Action {
	if err := t.checkOwner(in.View); err != nil {
		return t.hangUp(err)
	}
	return t.run(t.acknowledge, Action{Op: AwaitServing}, Action{Op: CheckWritable}, Action{Op: MarkIncoming})
}

// checkOwner verifies that the source's shard owns the slots, and that this node still leads another shard.
func (t *target) checkOwner(v *topology.View) error {
	at, known := v.Find(t.Peer)
	switch {
	case v.Shard != t.shard || v.Role != topology.RolePrimary:
		return ErrDemoted
	case !known || v.Nodes[at].Shard == t.shard || !v.ShardOwns(v.Nodes[at].Shard, t.Slots) || v.Opened.Intersects(t.Slots):
		return ErrReassign
	}
	return nil
}

func (t *target) apply(f Frame) Action {
	if f.Kind == FrameCommands && len(f.Payload) > 0 {
		t.unsynced, t.tail = t.unsynced+len(f.Payload), true
	}
	if t.unsynced < SyncBytes {
		return t.run(t.acknowledge, Action{Op: Apply, Frame: f})
	}
	t.unsynced = 0
	return t.run(t.acknowledge, Action{Op: Apply, Frame: f}, Action{Op: Commit})
}

func (t *target) store(in Input) Action {
	if t.storing && !in.Stored {
		return t.hangUp(errors.New("the source asked twice to store the copy"))
	}
	t.storing, t.tail = true, false
	start := Action{Op: StartStore}
	if t.Off != RuleStore {
		start.Local = in.Frame.Number == SyncPersistent || t.Files.Persistent()
	}
	if t.Off != RuleReplicaStore {
		start.Replicas = replicas(in.View)
	}
	return t.run(t.acknowledge, start, Action{Op: Commit})
}

func (t *target) confirm(in Input) Action {
	if err := t.checkOwner(in.View); err != nil {
		return t.hangUp(err)
	}
	if !t.tail || !t.Files.Logged() {
		return t.run(t.promise, Action{Op: CheckWritable})
	}
	t.tail = false
	return t.run(t.promise, Action{Op: CheckWritable}, Action{Op: SyncTail})
}

// promise binds the target to keep the copy until a map version after that of FrameReady is decided.
func (t *target) promise(in Input) Action {
	t.ready = max(t.ready, in.Frame.Number)
	if len(in.Frame.Payload) > 0 {
		return t.run(t.acknowledge, Action{Op: RecordHandoff, Frame: in.Frame}, Action{Op: CommitFrozen})
	}
	return t.run(t.acknowledge, Action{Op: CommitFrozen})
}

func (t *target) hangUp(reason error) Action {
	t.reason = reason
	return t.try(t.awaitDecision, Action{Op: HangUp, Err: reason})
}

// awaitDecision delays the fence, which would disturb the next job's handoff. The decision is usually on its way.
func (t *target) awaitDecision(Input) Action {
	if t.ready == 0 {
		return finish(t.reason)
	}
	return t.try(t.fence, Action{Op: AwaitDecision, Version: t.ready + 1})
}

func (t *target) fence(in Input) Action { return t.resolve(in.View, t.ready, t.resolved) }

func (t *target) resolved(in Input) Action {
	if in.Err != nil || in.View.ShardOwns(t.shard, t.Slots) {
		return finish(in.Err)
	}
	return finish(t.reason)
}
