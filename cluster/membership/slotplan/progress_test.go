package slotplan

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheETACoversAllJobs(t *testing.T) {
	require.Equal(t, 26*time.Second, TimeLeft(4*time.Second, 6*time.Second, 100, 300))
	require.Equal(t, 6*time.Second, TimeLeft(24*time.Second, 6*time.Second, 300, 300))
}
