package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/feature"
)

// asRelease returns x's row and a header as a release before 0.12.0 sends them, whose rows lack the given flags.
func asRelease(x *tnode, lacks bus.RowFlags) (bus.Row, bus.Header) {
	row, header := x.m.me.row, x.m.header(x.m.voterVer)
	row.Flags &^= lacks
	row.Ver++
	header.Release = 0
	return row, header
}

// deliver returns what x sends to the sender of msg in that step.
func (x *tnode) deliver(msg *bus.Msg) (answers []bus.Body, events []Event) {
	effects := x.m.Step(x.n.now, Input{Kind: InMsg, From: msg.From, Msg: msg})
	for _, sent := range effects.Send {
		if sent.To == msg.From {
			answers = append(answers, sent.Msg.Body)
		}
	}
	return answers, slices.DeleteFunc(effects.Events, func(e Event) bool { return e.Kind != EvOutdated })
}

func TestMeetRefusesOnlyAnOutdatedRelease(t *testing.T) {
	for lacks, refused := range map[bus.RowFlags]bool{0: false, bus.RowFeatures5: true, bus.RowCurrent: true} {
		n := newNet(t, 2, Second)
		x := n.nodes[0]
		row, header := asRelease(n.nodes[1], lacks)
		meet := &bus.Msg{Header: header, Body: &bus.Meet{Row: row, Lone: true, Tok: 1}}
		answers, events := x.deliver(meet)
		require.Equal(t, refused, x.m.members.find(row.ID) == nil)
		if refused {
			require.Contains(t, answers[0].(*bus.MeetAck).Refuse, feature.OldestPeer)
			require.Len(t, events, 1)
			_, events = x.deliver(meet)
			require.Empty(t, events, "it is logged once")
		}

		x = n.addNode()
		x.m.startMeet("127.0.0.1", row.Port, row.CPort)
		x.deliver(&bus.Msg{Header: header, Body: &bus.MeetAck{Row: row, Lone: true, Tok: x.m.meets[0].tok}})
		require.Equal(t, refused, x.m.members.find(row.ID) == nil, "an answer to this node's MEET")
	}
}

func TestOutdatedMemberIsIgnoredUntilItIsUpgraded(t *testing.T) {
	n, x, old := sixWithData(t)
	row, header := asRelease(old, bus.RowFeatures5)
	old.kill()
	x.m.learn(&row, true)
	header.Epoch = 1000
	ping := &bus.Msg{Header: header, Body: &bus.Ping{}}
	answers, events := x.deliver(ping)
	require.Empty(t, answers)
	require.Less(t, x.m.epoch, header.Epoch)
	require.Len(t, events, 1)
	require.Contains(t, events[0].Text, feature.OldestPeer)
	_, events = x.deliver(ping)
	require.Empty(t, events, "it is logged once")
	at, _ := x.m.View().Find(old.id)
	require.True(t, x.m.View().Nodes[at].Outdated)
	x.m.effects = Effects{}
	x.m.ping(x.m.members.find(old.id))
	require.Empty(t, x.m.effects.Send, "the member must not count this node as alive")

	old.start(false)
	n.until(10*Second, "healthy", func() bool { return n.healthy(1) })
	require.False(t, x.view.Nodes[at].Outdated)
}

// After a cold upgrade, the state files still have the rows of the old release.
func TestRowOfAnEarlierProcessRefusesNothing(t *testing.T) {
	_, x, member := sixWithData(t)
	row, header := asRelease(member, bus.RowCurrent)
	x.m.learn(&row, false)
	x.m.publish()
	require.True(t, x.m.View().Supports(feature.Floor))

	header.Boot += 1 << 32
	answers, events := x.deliver(&bus.Msg{Header: header, Body: &bus.Ping{}})
	require.NotEmpty(t, answers)
	require.Empty(t, events)
}
