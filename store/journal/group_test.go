package journal

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWriteGroupHasOneLeaderAndReturnsAfterTheWrite(t *testing.T) {
	var g WriteGroup
	var total, written, leaders atomic.Int64
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 300 {
				end := total.Add(1)
				if g.Lead(&written, end) {
					assert.EqualValues(t, 1, leaders.Add(1))
					upTo := total.Load()
					runtime.Gosched()
					written.Store(upTo)
					leaders.Add(-1)
					g.Done()
				}
				assert.GreaterOrEqual(t, written.Load(), end)
			}
		})
	}
	all.Wait()
}

func TestWriteGroupFollowerDoesNotWaitForTheNextLeader(t *testing.T) {
	var g WriteGroup
	var written atomic.Int64
	assert.True(t, g.Lead(&written, 1))
	led := make(chan bool)
	go func() { led <- g.Lead(&written, 1) }()
	for g.parked.Load() == nil {
		runtime.Gosched()
	}
	written.Store(1)
	g.Done()
	assert.True(t, g.Lead(&written, 2))
	assert.False(t, <-led)
}
