package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// A restarted primary hears of a record that a failed candidate left at a minority of the voters.
// That candidate waits for the primary, so the primary must not wait for it.
func TestUnchosenRecordDoesNotBarThePrimaryOfRecord(t *testing.T) {
	n, primary, replica := sixWithData(t)
	n.legacy()
	m := primary.m
	m.cfg.MaxDataAge = 20 * Second
	rec := m.rec(m.me.row.Shard)
	unchosen := *rec
	unchosen.Epoch, unchosen.Primary, unchosen.ISR = m.epoch+1, replica.m.member(), []bus.Member{replica.m.member()}
	m.leader.noteHint(&unchosen)
	m.leader.fence, m.data.synced = unchosen.Epoch+1, false

	reason, refusal := m.leader.candidacy(rec)
	require.Empty(t, refusal)
	require.Equal(t, bus.VoteSilence, reason)
	next, _ := m.leader.recordToPropose(&unchosen)
	require.Nil(t, next, "the primary cannot win if the votes confirm the record")
}
