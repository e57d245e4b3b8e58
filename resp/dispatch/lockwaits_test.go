package dispatch

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRetriesBehindAFailedOneAreNotRun(t *testing.T) {
	var (
		q   lockWaits
		ran []stripeMask
	)
	for _, stripes := range []stripeMask{0b0001, 0b0011, 0b0110, 0b1000} {
		q.retries = append(q.retries, retry{client: &client{lockWait: lockWait{stripes: stripes}}, run: func() {
			ran, q.ahead = append(ran, stripes), q.ahead|stripes
		}})
	}
	require.True(t, q.runRetries())
	require.Equal(t, []stripeMask{0b0001, 0b1000}, ran)
	require.Len(t, q.retries, 2)
}
