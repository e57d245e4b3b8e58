package liveness

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
)

// start is when the waits of these tests begin.
const start = time.Hour

// event happens to a Waiter.
type event func(*Waiter)

func refused(w *Waiter)    { w.Failed(start, Refused) }
func redirected(w *Waiter) { w.Failed(start, Delayed) }

func ownerLost(w *Waiter) {
	owner := &topology.Node{}
	w.Judge(start, &Survey{lost: []*topology.Node{owner}}, []*topology.Node{owner})
}

func ownerHealthy(w *Waiter) { w.Judge(start, &Survey{}, []*topology.Node{{}}) }

func refusedFor(d time.Duration) event {
	return func(w *Waiter) {
		w.Failed(start, Refused)
		w.Failed(start+d, Refused)
		w.Judge(start+d, &Survey{}, nil)
	}
}

func stalled(recovering bool) event {
	return func(w *Waiter) { w.Stalled(&Survey{recovering: recovering}) }
}

func answered(inFlight bool) event { return func(w *Waiter) { w.Answered(start, inFlight) } }

func waiterAfter(kind Kind, events ...event) *Waiter {
	w := new(Waiter)
	w.Begin(start, kind)
	for _, e := range events {
		e(w)
	}
	return w
}

func TestTheEndOfTheInputDropsOnlyRequestsThatNeedTheirClient(t *testing.T) {
	for name, c := range map[string]struct {
		kind   Kind
		events []event
		age    time.Duration
		want   Action
	}{
		"a redirection":                  {Pipelined, []event{redirected, ownerHealthy}, time.Minute, Send},
		"a reset link":                   {Pipelined, []event{refusedFor(refusalLimit - 1)}, time.Second, Send},
		"a second of refusals":           {Pipelined, []event{refusedFor(refusalLimit)}, time.Second, Drop},
		"a crash":                        {Pipelined, []event{refused, ownerLost}, 0, Drop},
		"a crash that has ended":         {Pipelined, []event{refused, ownerLost, ownerHealthy}, 0, Drop},
		"a frozen owner that resumed":    {Pipelined, []event{ownerLost}, time.Minute, Send},
		"the request after a crash":      {Pipelined, []event{refused, ownerLost, answered(false), redirected}, 0, Send},
		"a deposed owner's next request": {Pipelined, []event{ownerLost, answered(true), redirected}, 0, Drop},

		"a slow handler":              {Handled, []event{ownerHealthy}, time.Minute, Send},
		"a handler in a crash":        {Handled, []event{ownerLost}, 0, Drop},
		"a long hold":                 {Handled, []event{stalled(false)}, time.Minute, Send},
		"a long hold beside a crash":  {Handled, []event{stalled(true)}, 0, Drop},
		"a transaction that has run":  {Handled, []event{ownerLost, (*Waiter).Committed}, 0, Send},
		"a handler that shows a wait": {Handled, []event{(*Waiter).Blocked}, time.Minute, Send},

		"a pop":                      {Pop, nil, 0, Drop},
		"a read that finds its data": {Blocking, nil, time.Minute, Send},
		"a read that has blocked":    {Blocking, []event{(*Waiter).Blocked}, 0, Drop},
		"a blocking read in a crash": {Blocking, []event{ownerLost}, 0, Drop},
	} {
		w := waiterAfter(c.kind, c.events...)
		require.Equal(t, Send, w.Next(Input{Now: start + c.age}), "%s: the client is present", name)
		require.False(t, w.Abandon(false), name)
		require.Equal(t, c.want, w.Next(Input{Now: start + c.age, Ended: true}), name)
		require.Equal(t, c.want == Drop, w.Dropped(), name)
	}
}

func TestReadingAheadAfterAnOutage(t *testing.T) {
	type step struct {
		Input
		want Action
	}
	throttled := func(outage Outage) Input { return Input{Throttled: true, Outage: outage} }
	for name, steps := range map[string][]step{
		"a quiet client": {{Input{Outage: Down}, Send}},
		"a busy client": {
			{throttled(Down), Defer}, {throttled(NoOutage), ReadAhead}, {Input{Now: readAheadStep - 1}, Defer},
			{Input{Now: readAheadStep, Buffered: backlogBytes - 1}, Send},
		},
		"a backlog on a slow link": {
			{throttled(NoOutage), ReadAhead}, {Input{Now: readAheadStep, Buffered: backlogBytes}, Defer},
			{Input{Now: 2 * readAheadStep, Buffered: 2 * backlogBytes}, Defer}, {Input{Now: 3 * readAheadStep, Ended: true}, Drop},
		},
		"a client that never slows down": {{throttled(NoOutage), ReadAhead}, {Input{Now: readAheadLimit, Buffered: 20 * backlogBytes}, Send}},
		"a departed client":              {{throttled(Impaired), ReadAhead}, {Input{}, Defer}, {Input{Ended: true}, Drop}},
		"a backlog beyond the room":      {{throttled(NoOutage), ReadAhead}, {throttled(NoOutage), Send}},
		"the last attempt":               {{Input{Throttled: true, Outage: Down, Last: true}, Send}, {Input{Ended: true, Last: true}, Drop}},
		"unanswered requests":            {{Input{InFlight: true, Ended: true}, Defer}, {Input{Ended: true}, Drop}},
	} {
		w := waiterAfter(Pipelined, refused, ownerLost)
		for i, s := range steps {
			s.Now += start
			require.Equal(t, s.want, w.Next(s.Input), "%s, step %d", name, i)
		}
	}
	healthy := waiterAfter(Pop, redirected)
	require.Equal(t, Send, healthy.Next(Input{Now: start, Throttled: true}), "without an outage")
}

func TestRecall(t *testing.T) {
	for name, c := range map[string]struct {
		w      *Waiter
		outage Outage
		want   bool
	}{
		"a pause":                     {waiterAfter(Pipelined), NoOutage, false},
		"an outage":                   {waiterAfter(Pipelined, ownerLost), Down, true},
		"an outage that has ended":    {waiterAfter(Pipelined, ownerLost), NoOutage, false},
		"a transaction that has run":  {waiterAfter(Handled, ownerLost, (*Waiter).Committed), Down, false},
		"a pop":                       {waiterAfter(Pop), NoOutage, true},
		"a read that has not blocked": {waiterAfter(Blocking), NoOutage, false},
	} {
		require.False(t, c.w.Review(c.outage, false), "%s: the client is present", name)
		require.Equal(t, c.want, c.w.Review(c.outage, true), name)
		require.False(t, c.w.Dropped(), "%s: the owner may still answer", name)
	}
}
