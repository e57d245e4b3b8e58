package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// preferenceFixture is an async voter for a shard whose restarted primary holds more than its two in-sync replicas.
type preferenceFixture struct {
	m                      *Machine
	reg                    *shardRegister
	primary, ahead, behind *peer
}

func newPreferenceFixture(primaryInc uint64, primaryFlags bus.StatFlags) *preferenceFixture {
	m, _ := New(DefaultConfig(), Boot{}, Second)
	shard := nid(9)
	f := &preferenceFixture{m: m, reg: m.voter.register(shard)}
	f.reg.Rec = bus.Rec{Shard: shard, Epoch: 3, Primary: bus.NewMember(nid(1), 1)}
	add := func(id bus.NodeID, inc uint64, offset int64, flags bus.StatFlags) *peer {
		m.learn(&bus.Row{ID: id, Ver: 1, Inc: inc, Shard: shard}, true)
		p := m.members.find(id)
		p.stat, p.statInc = bus.Stat{Shard: shard, ReplID: nid(7), Offset: offset, Flags: flags}, inc
		f.reg.Rec.ISR = append(f.reg.Rec.ISR, bus.NewMember(id, 1))
		return p
	}
	f.primary = add(nid(1), primaryInc, 300, primaryFlags)
	f.ahead = add(nid(2), 1, 200, bus.StatSynced)
	f.behind = add(nid(3), 1, 100, bus.StatSynced)
	return f
}

// winnerWithin has both replicas request a vote every T/4 for d. It returns the first that gets one, or "none".
func (f *preferenceFixture) winnerWithin(d Mono) string {
	m := f.m
	granted := func(p *peer) bool {
		return m.voter.onVoteReq(p, &bus.VoteReq{Shard: f.reg.Shard, Epoch: f.reg.Promised + 10, Cand: bus.NewMember(p.row.ID, 1),
			Reason: bus.VoteSilence, Stat: p.stat})
	}
	for end := m.now + d; m.now < end; m.now += m.t() / 4 {
		for _, p := range []*peer{f.primary, f.ahead, f.behind} {
			p.heardAt, p.statAt = m.now, m.now
		}
		if granted(f.behind) {
			return "behind"
		}
		if granted(f.ahead) {
			return "ahead"
		}
	}
	return "none"
}

func TestPreferenceForRestartedPrimaryExpires(t *testing.T) {
	for name, f := range map[string]*preferenceFixture{
		"resumed":                      newPreferenceFixture(1, bus.StatResumed),
		"resumed in a new incarnation": newPreferenceFixture(2, bus.StatResumed),
		"new incarnation":              newPreferenceFixture(2, 0),
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, "none", f.winnerWithin(2*f.m.t()))
			require.Equal(t, "ahead", f.winnerWithin(f.m.t()))
		})
	}
}

func TestPreferenceForLoadingPrimaryDoesNotExpire(t *testing.T) {
	f := newPreferenceFixture(1, bus.StatResumed|bus.StatLoading|bus.StatPositioned)
	require.Equal(t, "none", f.winnerWithin(20*f.m.t()))
	f.primary.stat.Flags = bus.StatResumed
	require.Equal(t, "none", f.winnerWithin(2*f.m.t()), "the 2 T start after the load")
	require.Equal(t, "ahead", f.winnerWithin(f.m.t()))
}

func TestPreferenceStartsAgain(t *testing.T) {
	for name, event := range map[string]func(f *preferenceFixture){
		"after a restart": func(f *preferenceFixture) { f.primary.bornAt = f.m.now },
		"after a lease": func(f *preferenceFixture) {
			f.m.now += f.m.voter.grant(f.reg, f.primary, leaseRequest{epoch: 3, stat: &f.primary.stat})
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPreferenceFixture(1, bus.StatResumed)
			require.Equal(t, "none", f.winnerWithin(2*f.m.t()))
			event(f)
			require.Equal(t, "none", f.winnerWithin(2*f.m.t()))
			require.Equal(t, "ahead", f.winnerWithin(f.m.t()))
		})
	}
}
