package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// The voter is a former primary that missed the election of its successor. The successor has been forgotten, and the
// other member of its in-sync set requests a cold start as a new incarnation.
func TestColdStartWithOutdatedVoter(t *testing.T) {
	for name, tc := range map[string]struct {
		strict           bool
		chosenEpoch      uint64 // the voter has accepted epoch 2
		ownOffset        int64  // the candidate is at 100, on another history
		floor            int64
		successorIsKnown bool
		want             RefusalCode
	}{
		"the chosen record is newer":        {chosenEpoch: 3, ownOffset: 100},
		"the voter has an abandoned branch": {chosenEpoch: 3, ownOffset: 200},
		"a chosen member may return":        {chosenEpoch: 3, successorIsKnown: true, want: memberMayReturn},
		"the accepted record is newer":      {chosenEpoch: 1, want: memberAvailable},
		"the candidate is below the floor":  {chosenEpoch: 3, floor: 101, want: memberAvailable},
		"strict mode":                       {strict: true, chosenEpoch: 3, want: memberAvailable},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := DefaultConfig()
			cfg.Strict = tc.strict
			m, _ := New(cfg, Boot{}, Second)
			shard, successor, cand := m.shard(), bus.NewMember(nid(1), 1), nid(2)
			m.learn(&bus.Row{ID: cand, Ver: 1, Inc: 2, Shard: shard}, true)
			m.members.find(cand).statInc = 2
			if tc.successorIsKnown {
				m.learn(&bus.Row{ID: successor.ID, Ver: 1, Inc: 1, Shard: shard}, true)
				m.members.find(successor.ID).statInc = 1
			}
			m.voter.copies.data.report = Local{ReplID: nid(7), Offset: tc.ownOffset}
			r := m.voter.register(shard)
			r.Rec = bus.Rec{Shard: shard, Epoch: 2, Primary: m.member(), ISR: []bus.Member{m.member(), successor, bus.NewMember(cand, 1)}}
			r.floor = tc.floor
			m.recs = []bus.Rec{{Shard: shard, Epoch: tc.chosenEpoch, Primary: successor, ISR: r.Rec.ISR[1:]}}

			var got RefusalCode
			req := &bus.VoteReq{Shard: shard, Epoch: 9, Cand: bus.NewMember(cand, 2), Reason: bus.VoteCold,
				Stat: bus.Stat{Shard: shard, ReplID: nid(8), Offset: 100}}
			if no := m.voter.judgeCold(r, req); no != nil {
				got = no.why
			}
			require.Equal(t, tc.want, got)
		})
	}
}
