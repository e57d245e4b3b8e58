package repl

import (
	"io"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A loop replies after Ship, so by then its writes must be in the socket, also when another loop was sending.
func TestShipReturnsOnlyAfterTheCallersWritesAreSent(t *testing.T) {
	e, theirs := shippingEngine(t)
	go func() { _, _ = io.Copy(io.Discard, theirs) }()
	r := e.asPrimary.replicas[0]
	require.Eventually(t, func() bool { return r.baton.state.Load() == batonFree }, time.Minute, time.Millisecond)
	var loops sync.WaitGroup
	for range 4 {
		loops.Go(func() {
			for range 150 { // too little to fill the socket
				end := e.Stream.Append(effects(0, []string{"DEL", "k"}))
				e.Ship()
				assert.GreaterOrEqual(t, r.sent.Load(), end)
			}
		})
	}
	loops.Wait()
}
