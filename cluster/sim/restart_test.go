package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// inBothModes runs a scenario on three shards with a replica each, in async and strict mode.
func inBothModes(t *testing.T, scenario func(t *testing.T, o operator, primary, replica *proc)) {
	for seed, name := range []string{1: "async", 2: "strict"}[1:] {
		t.Run(name, func(t *testing.T) {
			o := harshCluster(uint64(seed+1), 0)
			primary, replica := o.pair()
			scenario(t, o, primary, replica)
			require.Nil(t, o.w.bad)
		})
	}
}

func TestOldDirectoryDoesNotDisplaceAMovedNode(t *testing.T) {
	inBothModes(t, func(t *testing.T, o operator, primary, replica *proc) {
		w := o.w
		replica.crash(keepAll, 0, false)
		w.run(3 * w.p.T)
		primary.crash(keepAll, 0, false)
		img, moved := primary.image(), w.add()
		moved.disk.file, moved.settled, w.doubled = img.state, true, true
		moved.restore(&img.data)
		moved.start(true)
		require.True(t, w.until(8*w.p.T, moved.serves))

		primary.clone = true
		primary.start(true)
		o.requireSteady(8*w.p.T, []*proc{moved})
	})
}

func TestFloorOutlastsARestartWithoutWrites(t *testing.T) { rollBackAlone(t, false) }

func TestRolledBackPrimaryWaitsForAFormerMember(t *testing.T) { rollBackAlone(t, true) }

// rollBackAlone rolls a strict primary back while its replica is down, after a restart of the primary.
func rollBackAlone(t *testing.T, shrunk bool) {
	o := sixNodes(t, func(p *Params) { p.Strict, p.ClientEvery = true, 1000*core.Second })
	w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
	img := primary.image()
	primary.data.write(0, 1)
	w.run(w.p.T)
	replica.crash(keepAll, 0, false)
	primary.crash(keepAll, 0, false)
	if !shrunk { // otherwise the replica leaves the set, because it does not acknowledge the new term's barrier
		primary.cfg.AckTimeout = 100 * w.p.T
	}
	primary.start(true)
	require.True(t, w.until(2*w.p.T, primary.serves))
	w.run(w.p.T)
	require.Len(t, primary.insp.Rec.ISR, 2-b2i(shrunk))

	primary.crash(keepAll, 0, false)
	primary.restore(&img.data)
	primary.start(true)
	require.False(t, w.until(3*w.p.T, primary.serves))
	replica.start(true)
	require.True(t, w.until(3*w.p.T, replica.serves))
}

// restartDamaged restarts p, whose load fails at its end.
func (p *proc) restartDamaged(positionLost bool) {
	p.crash(keepAll, 0, false)
	p.data.damaged, p.data.unpositioned = true, positionLost
	p.start(true)
	p.w.run(max(p.data.loaded-p.w.now, 0))
}

func TestDamagedPrimaryCopiesItsReplica(t *testing.T) {
	inBothModes(t, func(t *testing.T, o operator, primary, replica *proc) {
		primary.restartDamaged(false)
		require.True(t, o.w.until(o.w.p.T, func() bool { return replica.serves() && !primary.data.damaged }))
	})
}

func TestReplicaNeedsItsOwnVoteToReplaceACutOffPrimary(t *testing.T) {
	inBothModes(t, func(t *testing.T, o operator, primary, replica *proc) {
		for _, p := range o.w.procs {
			if p != replica && !p.serves() {
				o.kill(p)
			}
		}
		o.cut(func(x, y *proc) bool { return x == primary && y != replica })
		require.True(t, o.w.until(3*o.w.p.T, replica.serves))
	})
}

// A node that resumes from a pause reads old messages of a process that has since been replaced.
func TestPausedNodeDoesNotTakeARestartForAClone(t *testing.T) {
	o := sixNodes(t, func(*Params) {})
	w, restarted := o.w, o.w.procs[3]
	for _, p := range w.procs {
		if p != restarted {
			p.paused = w.now + w.p.T*9/10
		}
	}
	w.run(w.p.T / 2)
	restarted.crash(keepAll, 0, true)
	restarted.start(true)
	w.run(w.p.T / 4)
	w.tap = func(m *bus.Msg) {
		b, ok := m.Body.(*bus.Older)
		require.False(t, ok && b.Twin, "%s reports a clone", w.name(m.From))
	}
	require.True(t, w.until(3*w.p.T, func() bool { return w.unwell() == "" }), w.unwell())
}

// One of two primaries needs the other's grant. A probation at a new site uses up most of its lease, so it must not wait for its next
// regular renewal afterwards.
func TestPrimaryKeepsItsLeaseWhileTheOtherMoves(t *testing.T) {
	w := newWorld(Plan{Seed: 1, Primaries: 2, Tune: func(p *Params) { *p = calmParams() }}, false)
	moved, other := w.add(), w.add()
	moved.start(false)
	other.start(false)
	require.True(t, w.form())
	o := operator{w, stream(1, forFaults)}
	for range 40 {
		w.run(w.p.T + o.r.in(0, w.p.T))
		moved.crash(keepAll, 0, true)
		down := o.r.in(0, w.p.T/2)
		w.run(down)
		moved.start(true)
		lapsed := w.until(2*w.p.T, func() bool { return !other.serves() })
		require.False(t, lapsed, "after %d ms of downtime", down/ms)
		require.True(t, moved.serves())
	}
	require.Nil(t, w.bad)
}

// A dead node cannot answer the probe of a restarted primary. The probation must not delay the failover.
func TestQuickRestartBesideADeadNode(t *testing.T) {
	for seed := uint64(1); seed <= 4; seed++ {
		o := harshCluster(seed, 0)
		dead := o.w.procs[5]
		dead.kill(true)
		dead.retired = true
		o.w.run(2 * o.w.p.T)
		o.restartPrimary()
		require.Nil(t, o.w.bad, "seed %d", seed)
	}
}
