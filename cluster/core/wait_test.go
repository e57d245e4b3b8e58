package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A change of the voters restarts the survey, which then has no quorum of reports for a moment.
func TestWaitNoticeOutlastsAShortGapInTheReports(t *testing.T) {
	n, primary, replica := sixWithData(t)
	replica.crash()
	primary.crash()
	replica.start(false)
	n.until(10*Second, "the wait", func() bool { return replica.view.Wait.Node == primary.id })
	notice := &replica.m.candidate.notice
	notice.expire()
	require.True(t, notice.active())
	replica.m.now += replica.m.t()
	notice.expire()
	require.False(t, notice.active())
}
