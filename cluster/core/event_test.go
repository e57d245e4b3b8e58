package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// lastEvent returns the newest event of a kind at x.
func (x *tnode) lastEvent(kind EventKind) Event {
	for _, e := range slices.Backward(x.events) {
		if e.Kind == kind {
			return e
		}
	}
	x.n.t.Fatalf("n%d has no %s event", x.i, kind)
	return Event{}
}

func TestElectionEventsCarryFieldsAndPlainText(t *testing.T) {
	n, primary, replica := sixWithData(t)
	voter := n.nodes[1]
	n.cut[[2]int{primary.i, replica.i}], n.cut[[2]int{replica.i, primary.i}] = true, true
	n.run(4 * Second)

	refused, lost := voter.lastEvent(EvVoteRefused), replica.lastEvent(EvElectionLost)
	require.Equal(t, leaseRuns, refused.Refusal)
	require.Equal(t, leaseRuns, lost.Refusal)
	require.Regexp(t, `^the previous primary's lease has not expired \(\d+ ms left\), candidate offset \d+, reason: the primary is unavailable$`, refused.Text)
	require.Regexp(t, `^the previous primary's lease has not expired; retrying in \d+ ms$`, lost.Text)

	replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
	n.until(10*Second, "promoted", replica.serves)
	for _, e := range []Event{replica.lastEvent(EvElectionStarted), voter.lastEvent(EvVoteGranted), replica.lastEvent(EvElectionWon)} {
		require.Equal(t, bus.VoteForce, e.Reason, e.Kind)
		require.Equal(t, replica.local.Offset, e.Offset, e.Kind)
		require.Contains(t, e.Text, "reason: CLUSTER FAILOVER FORCE")
	}
	require.False(t, replica.lastEvent(EvRole).Follows)
	require.True(t, n.nodes[4].lastEvent(EvRole).Follows)
}

func TestRefusalTextsHoldNoCodes(t *testing.T) {
	for code := range refusalTexts {
		for _, text := range []string{voteRefusedEvent(&bus.VoteReq{}, code, 7).Text, lostByRule(code).text, lostByNack(code).text} {
			require.NotContains(t, text, string(code))
			require.NotContains(t, text, "%")
		}
	}
	require.Equal(t, "from-a-newer-release", RefusalCode("from-a-newer-release").describe())
}
