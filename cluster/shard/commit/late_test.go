package commit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMemberThatAdvancesIsLateOnlyAfterSeveralTimeouts(t *testing.T) {
	const step, write = 100 * time.Millisecond, 1000
	for name, c := range map[string]struct {
		replica   func(steps int64) Replica
		lateAfter time.Duration
	}{
		"silent":                  {func(int64) Replica { return Replica{Applied: 10} }, time.Second},
		"applies slowly":          {func(n int64) Replica { return Replica{Applied: 10 + n} }, trickleTimeouts * time.Second},
		"receives a large value":  {func(n int64) Replica { return Replica{Applied: 10, Received: 10 + n} }, trickleTimeouts * time.Second},
		"stops after two seconds": {func(n int64) Replica { return Replica{Applied: 10 + min(n, 21)} }, 3 * time.Second},
		"receives, but never syncs": {
			func(n int64) Replica { return Replica{Applied: 10, Received: write + n} }, time.Second},
		"reconnects": {func(n int64) Replica { return Replica{Applied: 10 - n%2} }, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			s, j := strictPrimary(memberA)
			j.offset.Store(write)
			j.Need()
			var now time.Duration
			for ; now < time.Minute; now += step {
				r := c.replica(int64(now / step))
				r.Member = memberA
				s.SetReplica(r)
				s.Advance()
				if s.Report(now).Late != 0 {
					break
				}
			}
			require.Equal(t, c.lateAfter+step, now)
		})
	}
}
