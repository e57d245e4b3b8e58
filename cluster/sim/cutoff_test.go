//go:build integration

package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCutOffPrimaryFailsItsHeldRepliesWhenItsLeaseExpires(t *testing.T) {
	eachMode(t, threeShards, func(p *Params) { p.Strict = true }, func(t *testing.T, o operator) {
		w, primary := o.w, o.w.procs[0]
		for _, p := range w.procs[1:] {
			w.net.cut[primary.i][p.i], w.net.cut[p.i][primary.i] = w.now+4*w.p.T, w.now+4*w.p.T
		}
		for key := range w.check.sure {
			primary.srv.handle(request{key: key, write: true, answer: func(answer) {}})
		}
		require.NotEmpty(t, primary.srv.held)
		require.True(t, w.until(2*w.p.T, func() bool { return len(primary.srv.held) == 0 }), w.dump())
		require.GreaterOrEqual(t, primary.local(), primary.lease, "replies wait while the lease is valid")
		require.True(t, primary.isPrimary())
		require.Positive(t, w.counts.InDoubt)
	})
}
