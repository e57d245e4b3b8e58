package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func (x *tnode) setStrict(on bool) {
	x.cfg.Strict = on
	x.step(Input{Kind: InReconfig, Config: &x.cfg})
}

func TestSwitchIsAnnounced(t *testing.T) {
	n := newNet(t, 3, Second)
	n.create(3, 0)
	switched, observer := n.nodes[0], n.nodes[1]
	for _, strict := range []bool{true, false} {
		switched.setStrict(strict)
		n.until(Second, "the peer knows the mode", func() bool {
			i, _ := observer.view.Find(switched.m.self)
			return observer.view.Nodes[i].Strict == strict
		})
		require.Equal(t, strict, switched.view.Strict)
	}
}

// An async replica stays a member while a full sync replaces its data.
func TestSwitchToStrictEndsTheMembershipOfAnOutdatedReplica(t *testing.T) {
	for _, outdated := range []bool{false, true} {
		n := newNet(t, 6, Second)
		n.create(3, 1)
		primary, replica := n.nodes[0], n.nodes[3]
		primary.local.Offset, primary.local.Keys, primary.local.Empty = 100, 1, false
		n.run(Second)
		primary.kill()
		if outdated {
			replica.local = Local{FullSync: true, Empty: true}
		}
		n.run(100 * Millisecond)
		for _, x := range n.nodes[1:] {
			x.setStrict(true)
		}
		replica.local.FullSync = false
		n.run(10 * Second)
		require.Equal(t, !outdated, replica.serves(), "outdated: %v", outdated)
	}
}

func TestFailedMemberIsNotListedAsAbsentWhileItAcknowledgesWrites(t *testing.T) {
	n := newNet(t, 0, Second)
	n.cfg.Strict = true
	for range 6 {
		n.addNode()
	}
	n.check = catchUp
	n.create(3, 1)
	primary := n.nodes[0]
	n.isolate(3, true)
	for range 50 {
		primary.local.LastWrite++
		n.run(100 * Millisecond)
		require.Equal(t, 2, primary.m.myRec().Copies())
	}
	n.until(Second, "the idle shard lists the member", func() bool { return primary.m.myRec().Copies() == 1 })
}
