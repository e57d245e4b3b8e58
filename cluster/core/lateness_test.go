package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

const (
	lateTestAckTimeout  = 500 * Millisecond
	lateTestNodeTimeout = 15 * Second
	lateTestStart       = 100 * Second
)

// latePhase is a period of constant observations.
type latePhase struct {
	length Mono
	onTime bool

	suspected, timedOut, steady bool // the other voters
	silent, failed              bool // the replica
}

// playLateness steps a spell every 100 ms, from the time at which the replica first becomes late. It returns the time of the
// removal, or -1.
func playLateness(t *testing.T, phases []latePhase) (removedAt Mono, spell lateSpell) {
	spell.countedFrom = lateTestStart
	var now Mono
	for _, p := range phases {
		for end := now + p.length; now < end; now += 100 * Millisecond {
			o := lateObservation{
				now: lateTestStart + now, ackTimeout: lateTestAckTimeout, nodeTimeout: lateTestNodeTimeout,
				late: !p.onTime, votersTimedOut: p.timedOut, mayExtend: !p.failed, votersSteady: p.steady,
			}
			if p.silent {
				o.silentFor = now + lateTestAckTimeout
			}
			if p.suspected {
				o.suspected = []bus.NodeID{{1}}
			}
			require.True(t, spell.step(o), "only a decision removes a replica")
			o.deciding = true
			if !spell.step(o) {
				return now, spell
			}
		}
	}
	return -1, spell
}

func TestLateSpellStep(t *testing.T) {
	const long, never = 60 * Second, Mono(-1)
	lateProbe := latePhase{length: 100 * Millisecond, suspected: true}
	catchUp := latePhase{length: Second, onTime: true}
	for name, test := range map[string]struct {
		phases    []latePhase
		removedAt Mono
	}{
		"reliable links grant no extension":              {[]latePhase{{length: long}}, 0},
		"a failed replica gets no extension":             {[]latePhase{{length: long, suspected: true, failed: true}}, 0},
		"a failure ends the extension":                   {[]latePhase{{length: 2 * Second, suspected: true}, {length: long, suspected: true, failed: true}}, 2 * Second},
		"a replica that catches up stays":                {[]latePhase{{length: 5 * Second, suspected: true}, {length: long, onTime: true}}, never},
		"a second of reliable links ends the extension":  {[]latePhase{lateProbe, {length: long}}, Second},
		"a late probe restarts that second":              {[]latePhase{lateProbe, {length: 800 * Millisecond}, lateProbe, {length: long}}, 1900 * Millisecond},
		"reliable links count only within a stall":       {[]latePhase{lateProbe, {length: 4900 * Millisecond, onTime: true}, {length: long}}, 5500 * Millisecond},
		"a stall lasts at most T and one ack timeout":    {[]latePhase{{length: long, suspected: true}}, 15 * Second},
		"that limit also holds while voters time out":    {[]latePhase{{length: long, suspected: true, timedOut: true}}, 15 * Second},
		"a frozen replica is removed after 3 s":          {[]latePhase{{length: long, suspected: true, silent: true, steady: true}}, 2500 * Millisecond},
		"silence needs steady voters to count as frozen": {[]latePhase{{length: long, suspected: true, silent: true}}, 15 * Second},
		"a replica that is heard is not frozen":          {[]latePhase{{length: long, suspected: true, steady: true}}, 15 * Second},
		"stalls share one extension": {
			[]latePhase{{length: 10 * Second, suspected: true}, catchUp, {length: long, suspected: true}}, 15600 * Millisecond,
		},
		"a voter's timeout restarts the sum": {
			[]latePhase{{length: 10 * Second, suspected: true}, {length: Second, onTime: true, timedOut: true}, {length: long, suspected: true}}, 26 * Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			removedAt, _ := playLateness(t, test.phases)
			require.Equal(t, test.removedAt, removedAt)
		})
	}
}

func TestUsedExtensionReturnsOnlyAfterATimeoutOrWithTheNextSpell(t *testing.T) {
	removedAt, spell := playLateness(t, []latePhase{{length: 5 * Second, suspected: true, silent: true, steady: true}})
	require.Contains(t, spell.describe(), "delayed a commit for 3000 ms; this node extended the wait")
	removedAt += lateTestStart
	o := lateObservation{now: removedAt + Second, ackTimeout: lateTestAckTimeout, nodeTimeout: lateTestNodeTimeout}
	require.True(t, spell.step(o))
	require.False(t, spell.over(removedAt+2*lateTestNodeTimeout, lateTestNodeTimeout))
	require.True(t, spell.over(removedAt+2*lateTestNodeTimeout+1, lateTestNodeTimeout))

	o.now += Second
	o.late, o.deciding, o.mayExtend = true, true, true
	o.suspected = []bus.NodeID{{1}}
	require.False(t, spell.step(o))
	o.votersTimedOut = true
	require.True(t, spell.step(o))
}
