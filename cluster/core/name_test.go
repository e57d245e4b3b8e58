package core

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/bus"
)

func TestMeetChecksTheClusterName(t *testing.T) {
	for _, names := range [][2]string{{"a", "a"}, {"a", "b"}, {"a", ""}, {"", "a"}} {
		n := newNet(t, 2, Second)
		a, b := n.nodes[0], n.nodes[1]
		a.m.cfg.ClusterName, b.m.cfg.ClusterName = names[0], names[1]
		b.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
		n.run(3 * Second)
		assert.Equal(t, names[0] == names[1], a.m.members.find(b.id) != nil, names)
		assert.Equal(t, names[0] == names[1], b.m.members.find(a.id) != nil, names)
	}
}

func TestMembersAreExemptFromTheClusterName(t *testing.T) {
	m := newNet(t, 1, Second).nodes[0].m
	m.cfg.ClusterName = "db"
	assert.Empty(t, m.nameConflict(&bus.Msg{Header: bus.Header{Cluster: m.cluster}}, new("renamed")))
	assert.NotEmpty(t, m.nameConflict(&bus.Msg{}, new("renamed")))
}
