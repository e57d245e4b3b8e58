package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

func TestReplicaCountsALinkThatWasUpOnlyBetweenTwoReports(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	d := &n.nodes[3].m.data
	report := d.report
	report.LinkUp, report.Synced = false, false
	d.report, d.copyStatus = report, copyStatus{} // as after a restart
	detachedAfter := func(l Local) bool {
		d.update(l, false)
		return d.stat().Flags&bus.StatDetached != 0
	}
	require.True(t, detachedAfter(report))

	report.Synced = true
	report.Offset++
	require.False(t, detachedAfter(report))
	require.Equal(t, lastFed{d.now, d.stat().Position()}, d.lastFed)

	report.FullSync = true
	require.True(t, detachedAfter(report))
	report.FullSync = false
	require.True(t, detachedAfter(report), "a failed full sync keeps the old copy, but has not streamed")
}
