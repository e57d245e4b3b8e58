package outbox

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// recorder logs what the outbox asks of its driver.
type recorder struct {
	log   []string
	lease core.Mono
	held  []core.Envelope // sent by Perform
}

func (r *recorder) Save(s *core.Save)     { r.log = append(r.log, fmt.Sprint("save ", s.Tok)) }
func (r *recorder) Send(e *core.Envelope) { r.log = append(r.log, e.IP) }
func (r *recorder) Pause(p core.Pause)    { r.log = append(r.log, fmt.Sprint("pause ", p.Tok)) }
func (r *recorder) SetLease(l core.Mono)  { r.lease = l }

func (r *recorder) Perform(e *core.Effects) {
	r.lease = e.Lease
	if e.Pause != nil {
		r.Pause(*e.Pause)
	}
	for _, env := range e.Send {
		if !env.Early {
			r.log, r.held = append(r.log, env.IP), append(r.held, env)
		}
	}
}

func (r *recorder) take() (log []string) {
	log, r.log = r.log, nil
	return log
}

func TestOnlyUrgentMessagesOvertakeASave(t *testing.T) {
	r := new(recorder)
	o := New(r)
	o.Add(core.Effects{Save: &core.Save{Tok: 1}, Send: []core.Envelope{{IP: "prepare", Early: true}, {IP: "vote"}}}, nil)
	o.Flush()
	require.Equal(t, []string{"prepare", "save 1"}, r.take())

	renewal := &bus.Msg{Body: &bus.LeaseReq{}}
	o.Add(core.Effects{Save: &core.Save{Tok: 2}, Send: []core.Envelope{{IP: "accept", Early: true}, {IP: "renewal", Msg: renewal, Urgent: true}}}, nil)
	o.Add(core.Effects{Save: &core.Save{Tok: 3}, Send: []core.Envelope{{IP: "ping"}}}, nil)
	o.Flush()
	require.Equal(t, []string{"renewal"}, r.take())

	o.Saved()
	o.Flush()
	require.Equal(t, []string{"vote", "accept", "save 3"}, r.take())
	o.Saved()
	require.Equal(t, []string{"ping"}, r.take())
	require.Zero(t, o.Len())
}

func TestLeaseGrowsOnlyWithinItsTenure(t *testing.T) {
	r := new(recorder)
	o := New(r)
	step := func(e core.Effects) core.Mono {
		o.Add(e, nil)
		o.Flush()
		return r.lease
	}
	require.EqualValues(t, 10, step(core.Effects{Tenure: 1, Lease: 10}))
	require.EqualValues(t, 20, step(core.Effects{Tenure: 1, Lease: 20, Save: &core.Save{Tok: 1}}))
	require.EqualValues(t, 20, step(core.Effects{Tenure: 2, Lease: 30}), "the new conditions are not in force yet")
	require.EqualValues(t, 5, step(core.Effects{Tenure: 2, Lease: 5}), "a shorter lease applies at once")
	step(core.Effects{Tenure: 2, Lease: 40})
	o.Saved()
	o.Flush()
	require.EqualValues(t, 40, r.lease)
}

func TestUrgentPauseOvertakesASaveAndReplacesEarlierPauses(t *testing.T) {
	r := new(recorder)
	o := New(r)
	o.Add(core.Effects{Save: &core.Save{Tok: 1}, Pause: &core.Pause{Tok: 1}}, nil)
	o.Flush()
	o.Add(core.Effects{Pause: &core.Pause{}}, nil)
	o.Flush()
	require.Equal(t, []string{"save 1"}, r.take())

	o.Add(core.Effects{Pause: &core.Pause{Tok: 2, Urgent: true}}, nil)
	o.Add(core.Effects{Pause: &core.Pause{Tok: 3}}, nil)
	o.Flush()
	require.Equal(t, []string{"pause 2"}, r.take())
	o.Saved()
	o.Flush()
	require.Equal(t, []string{"pause 3"}, r.take())
}

func TestOvertakenPingsCarryTheNewerStat(t *testing.T) {
	r := new(recorder)
	o := New(r)
	ping := func(offset int64, address string) *bus.Msg {
		return &bus.Msg{Body: &bus.Ping{Stat: bus.Stat{Offset: offset}, YouAre: address}}
	}
	first, vote := ping(1, "first"), &bus.Msg{Body: &bus.VoteAck{Epoch: 7}}
	o.Add(core.Effects{Save: &core.Save{Tok: 1}, Send: []core.Envelope{{Msg: first}, {Msg: vote}}}, nil)
	o.Flush()
	o.Add(core.Effects{Send: []core.Envelope{{Msg: ping(2, "second")}}}, nil)
	o.Add(core.Effects{Send: []core.Envelope{{Msg: ping(3, "heartbeat"), Urgent: true}}}, nil)
	o.Add(core.Effects{Send: []core.Envelope{{Msg: ping(4, "last")}}}, nil)
	o.Flush()
	o.Saved()
	o.Flush()
	require.Equal(t, []core.Envelope{{Msg: ping(3, "first")}, {Msg: vote}, {Msg: ping(3, "second")}, {Msg: ping(4, "last")}}, r.held)
	require.Equal(t, ping(1, "first"), first)
}
