package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
)

// idleShard is the first of three strict shards, without clients.
type idleShard struct {
	operator
	t                *testing.T
	primary, replica *proc
	value            uint64 // of the last acknowledged write of key 0
}

// newIdleShard forms the cluster and commits one write.
func newIdleShard(t *testing.T, tune func(*Params)) *idleShard {
	w := newWorld(Plan{Seed: *simSeed, Primaries: 3, Replicas: 1, Tune: func(p *Params) {
		*p = calmParams()
		p.Strict, p.persistence, p.MinCopies, p.FsyncAlways = true, appendOnly, 1, false
		if tune != nil {
			tune(p)
		}
	}}, *simTrace)
	for range 6 {
		w.add().start(false)
	}
	require.True(t, w.form())
	w.phase, w.home = faulty, w.procs[0].view.Cluster
	s := &idleShard{operator: operator{w, stream(*simSeed, forFaults)}, t: t, primary: w.procs[0], replica: w.procs[3]}
	s.await("the replica joins", func() bool { return s.copies() == 2 })
	s.write()
	w.run(w.p.T)
	return s
}

func (s *idleShard) copies() int { return s.primary.insp.Rec.Copies() }

func (s *idleShard) await(what string, done func() bool) {
	s.t.Helper()
	reached := s.w.until(5*s.w.p.T, done)
	require.Nil(s.t, s.w.bad)
	require.True(s.t, reached, "%s\n%s", what, s.w.dump())
}

func (s *idleShard) never(what string, done func() bool) {
	s.t.Helper()
	reached := s.w.until(10*s.w.p.T, done)
	require.Nil(s.t, s.w.bad)
	require.False(s.t, reached, "%s\n%s", what, s.w.dump())
}

// write returns when the primary has acknowledged a write.
func (s *idleShard) write() {
	s.t.Helper()
	var reply *answer
	s.primary.srv.handle(request{write: true, answer: func(a answer) { reply = &a }})
	s.await("the write is answered", func() bool { return reply != nil })
	require.Equal(s.t, vDone, reply.v)
	s.value = reply.val
}

func (s *idleShard) awaitServing(p *proc) {
	s.t.Helper()
	s.await(p.String()+" serves", func() bool { return p.serves() && p.isPrimary() })
	require.Equal(s.t, s.value, p.data.kv[0])
}

// loseReplica freezes the replica until it has left the set, and returns the function that lets it run again.
func (s *idleShard) loseReplica() (thaw func()) {
	s.t.Helper()
	until := s.w.now + 8*s.w.p.T
	s.replica.paused, s.replica.touched = until, core.Never
	s.await("the replica leaves the set", func() bool { return s.copies() == 1 })
	return func() { s.w.run(until - s.w.now) }
}

func TestIdlePrimaryRestartsWithoutItsFailedReplica(t *testing.T) {
	s := newIdleShard(t, nil)
	s.replica.kill(true)
	s.await("the replica leaves the set", func() bool { return s.copies() == 1 })
	s.primary.kill(false)
	s.primary.start(false)
	s.awaitServing(s.primary)
}

func TestAbsentReplicaTakesOverIfNothingWasWritten(t *testing.T) {
	s := newIdleShard(t, nil)
	thaw := s.loseReplica()
	s.primary.kill(true)
	thaw()
	s.awaitServing(s.replica)
}

func TestWriteRemovesAnAbsentReplica(t *testing.T) {
	s := newIdleShard(t, nil)
	thaw := s.loseReplica()
	s.write()
	require.Len(t, s.primary.insp.Rec.ISR, 1)
	require.Nil(t, s.primary.insp.Rec.Absent)
	s.primary.kill(true)
	thaw()
	s.never("the replica serves", s.replica.serves)
}

// No voter remembers the floor, so only the record shows that the primary has lost a write.
func TestPrimaryThatLostItsDataWaitsForAnAbsentReplica(t *testing.T) {
	s := newIdleShard(t, func(p *Params) { p.persistence = savePoints })
	s.primary.saveNow()
	older := s.primary.files
	s.write()
	s.replica.crash(keepAll, 0, true)
	s.await("the replica leaves the set", func() bool { return s.copies() == 1 })
	s.primary.files = older
	s.primary.kill(true)
	for _, p := range s.w.procs {
		p.crash(keepAll, 0, false)
	}
	for _, p := range s.w.procs {
		if p != s.replica {
			p.start(p != s.primary)
		}
	}
	s.never("the primary serves", s.primary.serves)
	s.replica.start(true)
	s.awaitServing(s.replica)
}

func TestAbsentReplicaCountsAsACopyOnlyAfterItsReturn(t *testing.T) {
	s := newIdleShard(t, func(p *Params) { p.MinCopies = 2 })
	thaw := s.loseReplica()
	s.await("writes are refused", func() bool { return !s.primary.admitsWrites() })
	thaw()
	s.await("writes are admitted", func() bool { return s.copies() == 2 && s.primary.admitsWrites() })
	s.write()
}

// A write that waits for the replica keeps the floor below an earlier write that both nodes have.
func TestAbsentReplicaIsAwaitedForAWriteAboveTheFloor(t *testing.T) {
	s := newIdleShard(t, func(p *Params) { p.persistence = savePoints })
	s.primary.cfg.AckTimeout = 100 * s.w.p.T
	s.primary.input(core.Input{Kind: core.InReconfig, Config: new(s.primary.cfg)})
	s.w.run(s.w.p.T)
	s.primary.saveNow()
	older := s.primary.files
	s.primary.poke() // the next report follows both writes
	s.w.run(ms)
	acknowledged := false
	s.primary.srv.handle(request{write: true, answer: func(a answer) {
		acknowledged, s.value = true, a.val
		s.w.at(0, func() {
			s.replica.crash(keepAll, 0, true)
			s.primary.srv.handle(request{write: true, answer: func(answer) {}})
		})
	}})
	s.await("the replica leaves the set", func() bool { return s.copies() == 1 })
	require.True(t, acknowledged)
	s.primary.files = older
	s.primary.kill(false)
	s.primary.start(false)
	s.never("the primary serves", s.primary.serves)
	s.replica.start(true)
	s.awaitServing(s.replica)
}
