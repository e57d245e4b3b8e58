//go:build integration

package stress

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// Sentinel promotes a replica with a transaction that takes the script token, while that replica applies batches in parallel.
func TestTwelveSentinelFailoversUnderPipelinedWrites(t *testing.T) {
	r := newRun(t, setup{sentinel: true}, rand.New(rand.NewPCG(1, 0)))
	r.sentinels[0].Must("SENTINEL", "SET", "main", "failover-timeout", proc.Forever.Milliseconds())
	ended, end := context.WithCancel(r.ctx)
	defer end()
	o := &round{run: r, ended: ended}
	for _, n := range r.nodes {
		o.repeat(n.Addr(), time.Millisecond, o.saturate)
	}
	primary, replica := r.nodes[0], r.nodes[1]
	operator := r.newSession(r.sentinels[0].Addr())
	defer operator.close()
	for range 12 {
		r.await(func() error { return operator.last(operator.pipeline("SENTINEL FAILOVER main")).Err() }) // it needs a usable replica
		primary, replica = replica, primary
		r.await(func() error {
			if !replica.Replicates(primary) {
				return &nodeError{replica.Addr(), "does not replicate its successor"}
			}
			return nil
		})
	}
	end()
	o.clients.Wait()
	r.finish(t.Name())
}
