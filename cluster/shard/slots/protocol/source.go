package protocol

import (
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// StoreRounds bounds how often the target stores the copy because the source has saved newer writes meanwhile. A source that
// saves continuously would otherwise never finish.
const StoreRounds = 3

// source has the states of an export, in the order in which they occur.
type source struct {
	Machine
	Job
	target bus.ShardID

	// The current round of storing the copy.
	round     int
	began     time.Time
	forwarded int64

	version uint64 // the map version of the handoff
	chosen  bool   // the voters have confirmed it
}

// NewSource returns the machine of the node that exports the slots.
func NewSource(j Job) *Machine {
	s := &source{Job: j}
	s.next, s.abort = s.start, func(in Input) Action { return finish(in.Err) }
	return &s.Machine
}

func call(kind FrameKind, number uint64) Action {
	return Action{Op: Call, Frame: Frame{Kind: kind, Number: number}}
}

func (s *source) start(Input) Action { return s.run(s.connect, Action{Op: AwaitRelease}) }

func (s *source) connect(in Input) Action {
	at, known := in.View.Find(s.Peer)
	if !known || in.View.Nodes[at].Role != topology.RolePrimary {
		return finish(ErrNoTarget)
	}
	s.target = in.View.Nodes[at].Shard
	return s.run(s.copy, Action{Op: Connect, Peer: &in.View.Nodes[at]})
}

func (s *source) copy(in Input) Action {
	begin := call(FrameBegin, in.View.SlotVer)
	begin.Frame.Payload = s.target[:]
	return s.run(s.beginRound, begin, Action{Op: Copy})
}

func (s *source) beginRound(in Input) Action {
	s.round, s.began = s.round+1, in.Now
	return s.run(s.requestStore, Action{Op: Flush})
}

func (s *source) requestStore(in Input) Action {
	s.forwarded = in.Forwarded
	request := call(FrameSync, SyncVolatile)
	if s.Files.Persistent() {
		request = call(FrameSync, SyncPersistent)
	}
	return s.run(s.endRound, request, Action{Op: AwaitStored}, Action{Op: Flush})
}

// endRound repeats the round if this node's files may hold a write to the slots that the target's files lack.
func (s *source) endRound(in Input) Action {
	savedNewer := in.Forwarded != s.forwarded && s.Files.AsOf().After(s.began)
	if savedNewer && s.round < StoreRounds && s.Off != RuleStoreAgain {
		return s.beginRound(in)
	}
	return s.logExport(in)
}

func (s *source) logExport(in Input) Action {
	if s.Off == RuleExportLog {
		return s.freeze(in)
	}
	log := Action{Op: LogExport}
	if s.Off != RuleReplicaLog {
		log.Replicas = replicas(in.View)
	}
	return s.run(s.freeze, log)
}

// freeze first lets the replicas of both shards catch up, so that the commits during the freeze are short.
func (s *source) freeze(Input) Action {
	return s.run(s.prepare, Action{Op: Commit}, call(FrameSync, SyncCommit), Action{Op: Converge}, Action{Op: DrainTransactions}, Action{Op: Freeze})
}

// prepare makes a handoff at the current map version safe. Both primaries confirm their leases after that version was decided, so
// the fence of any successor is a later version.
func (s *source) prepare(in Input) Action {
	v := in.View
	if !v.ShardOwns(v.Shard, s.Slots) || v.Opened.Intersects(s.Slots) {
		return finish(ErrReassign)
	}
	if refusal := Unsupported(v); refusal != "" {
		return finish(refusal)
	}
	s.version = v.SlotVer
	ready := call(FrameReady, s.version)
	ready.Frame.Payload = in.Mark
	if in.Mark != nil { // the target's journal may refer only to a committed position
		return s.run(s.recordTarget, Action{Op: SendLibraries}, Action{Op: Flush}, Action{Op: CommitFrozen}, ready)
	}
	return s.run(s.propose, Action{Op: SendLibraries}, Action{Op: Flush}, ready, Action{Op: CommitFrozen})
}

// recordTarget tells the readers of the archive feed about a target that has had no slots.
func (s *source) recordTarget(in Input) Action {
	if len(in.Frame.Payload) == 0 {
		return s.propose(in)
	}
	return s.run(s.propose, Action{Op: RecordHandoff, Frame: in.Frame}, Action{Op: CommitFrozen})
}

func (s *source) propose(Input) Action {
	return s.try(s.proposed, Action{Op: Propose, Shard: s.target, Version: s.version})
}

func (s *source) proposed(in Input) Action {
	s.chosen = in.Err == nil
	return s.resolve(in.View, s.version, s.resolved)
}

func (s *source) resolved(in Input) Action {
	switch {
	case s.chosen:
		return finish(nil)
	case in.Err != nil || in.View.ShardOwns(s.target, s.Slots):
		return finish(in.Err)
	}
	return s.prepare(in) // an unrelated change of the slot map came first
}
