package liveness

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/cluster/topology"
)

func TestOutages(t *testing.T) {
	const now, second = 1_000_000, time.Second
	const owner, replica, otherPrimary = 0, 1, 2
	rules := Rules{NowMs: now, NodeTimeout: 15 * second, RetryFor: time.Minute}
	healthy := func(*Member) {}
	closed := func(d time.Duration) func(*Member) { return func(m *Member) { m.Silence, m.Disconnected = d, true } }
	stopped := func(m *Member) { m.Silence, m.Node.Leaving, m.Node.Health = 9*second, true, topology.Failed }
	refused, refusedLong := Wait{Obstacle: Refused}, Wait{Obstacle: Refused, Age: 5 * second, RefusedFor: 5 * second}
	held, delayed := Wait{Obstacle: Held, Age: 5 * second}, Wait{Obstacle: Delayed, Age: 5 * second}
	const up, down = topology.StateOK, topology.StateFail
	for _, c := range []struct {
		name   string
		member int
		change func(*Member)
		state  topology.State
		wait   Wait
		want   Outage
	}{
		{"reset link", owner, closed(second / 10), up, refused, NoOutage},
		{"handover or slot move", owner, healthy, up, delayed, NoOutage},
		{"pause beside a crashed replica", replica, closed(second), up, delayed, NoOutage},
		{"pause beside a crashed shard", otherPrimary, closed(second), up, delayed, NoOutage},
		{"retransmission", owner, func(m *Member) { m.Silence = second }, up, refused, NoOutage},
		{"crashed owner", owner, closed(second), up, refused, Down},
		{"frozen owner", owner, func(m *Member) { m.Silence = 2 * second }, up, Wait{}, Down},
		{"failed owner that is not pinged", owner, func(m *Member) { m.Node.Health, m.Node.HeardMs = topology.Failed, 0 }, up, refused, Down},
		{"returned owner", owner, func(m *Member) { m.Node.Health = topology.Failed }, up, refused, NoOutage},
		{"unreachable client port", owner, healthy, up, refusedLong, Impaired},
		{"load after a crash", owner, func(m *Member) { m.Node.Loading = true }, up, refused, Down},
		{"old report of a load", owner, func(m *Member) { m.Node.Loading, m.Node.HeardMs = true, 0 }, up, held, NoOutage},
		{"stopped owner", owner, stopped, down, refusedLong, NoOutage},
		{"stopped replica", replica, stopped, up, refusedLong, NoOutage},
		{"stopped shard", otherPrimary, stopped, down, refusedLong, NoOutage},
		{"load after a stop", owner, func(m *Member) { m.Node.Loading, m.Stopped, m.SinceStop = true, true, 5*second }, up, refusedLong, NoOutage},
		{"not yet connected after a stop", owner, func(m *Member) { m.Silence, m.Stopped, m.SinceStop = 9*second, true, 0 }, up, refusedLong, NoOutage},
		{"crash after a restart", owner, func(m *Member) { m.Silence, m.Stopped, m.SinceStop = 2*second, true, 5*second }, up, refused, Down},
		{"cluster is down", otherPrimary, closed(15 * second), down, refused, Down},
		{"slow command beside a crash", otherPrimary, closed(second), up, Wait{Age: time.Minute}, NoOutage},
		{"short hold beside a crash", otherPrimary, closed(second), up, Wait{Obstacle: Held}, NoOutage},
		{"hold of a crashed home", otherPrimary, closed(time.Hour), up, held, Impaired},
		{"hold of a crashed coordinator", replica, closed(second), up, held, Impaired},
		{"hold long after a crash", replica, closed(time.Hour), up, held, NoOutage},
	} {
		members := make([]Member, 3)
		for i := range members {
			n := &topology.Node{HeardMs: now, SlotCount: 1 - i%2}
			n.ID[0], n.Shard[0] = byte(i), byte(i/2)
			members[i].Node = n
		}
		c.change(&members[c.member])
		c.wait.Owners = []*topology.Node{members[owner].Node}
		survey := rules.Survey(c.state, members)
		assert.Equal(t, c.want, survey.Judge(c.wait), c.name)
	}
}
