//go:build integration

package system

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// never is the end of an interval that has not ended.
var never = time.Now().Add(10000 * time.Hour)

type interval struct{ from, to time.Time }

func (i interval) overlap(from, to time.Time) time.Duration {
	return max(0, min(i.to.Sub(i.from), i.to.Sub(from), to.Sub(i.from), to.Sub(from)))
}

// stallMeter records when the machine was slow to schedule a thread or to sync a file. Time limits exclude those stalls.
type stallMeter struct {
	mu     sync.Mutex
	stalls []interval // guarded by mu
	due    time.Time  // guarded by mu: the running measurement is a stall from then on
}

func measureStalls(t *testing.T) *stallMeter {
	const period, tolerance = 40 * time.Millisecond, 10 * time.Millisecond
	file, err := os.Create(filepath.Join(t.TempDir(), "probe"))
	require.NoError(t, err)
	m := &stallMeter{due: never}
	var running sync.WaitGroup
	running.Go(func() {
		defer file.Close()
		for t.Context().Err() == nil {
			m.mu.Lock()
			now := time.Now()
			if now.After(m.due) {
				m.stalls = append(m.stalls, interval{m.due, now})
			}
			m.due = now.Add(period + tolerance)
			m.mu.Unlock()
			time.Sleep(period)
			_, err := file.WriteAt([]byte{0}, 0)
			assert.NoError(t, err)
			assert.NoError(t, file.Sync())
		}
	})
	t.Cleanup(running.Wait)
	return m
}

func (m *stallMeter) between(from, to time.Time) (total, longest time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, stall := range append(m.stalls, interval{m.due, time.Now()}) {
		d := stall.overlap(from, to)
		total, longest = total+d, max(longest, d)
	}
	return total, longest
}

// elapsed returns the time that the servers could use. A stall counts three times, because the meter is asleep during most short ones.
func (m *stallMeter) elapsed(from, to time.Time) time.Duration {
	total, _ := m.between(from, to)
	return to.Sub(from) - 3*total
}
