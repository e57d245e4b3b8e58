//go:build integration

package parity

import (
	"sync"
	"testing"
	"time"
)

// stallMeter adds up how long the machine was late in waking a sleeping goroutine.
type stallMeter struct {
	mu    sync.Mutex
	total time.Duration // guarded by mu
	due   time.Time     // guarded by mu: the current sleep is a stall from then on
}

func measureStalls(t *testing.T) *stallMeter {
	const period, tolerance = 40 * time.Millisecond, 5 * time.Millisecond
	m := &stallMeter{due: time.Now().Add(period)}
	var running sync.WaitGroup
	running.Go(func() {
		for t.Context().Err() == nil {
			m.mu.Lock()
			m.total += max(0, time.Since(m.due))
			m.due = time.Now().Add(period + tolerance)
			m.mu.Unlock()
			time.Sleep(period)
		}
	})
	t.Cleanup(running.Wait)
	return m
}

// lost estimates the time that the machine has withheld so far. A stall counts three times, because the meter sleeps through
// most short ones.
func (m *stallMeter) lost() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return 3 * (m.total + max(0, time.Since(m.due)))
}
