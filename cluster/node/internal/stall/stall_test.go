package stall

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	interval = 500 * time.Millisecond
	pulse    = 100 * time.Millisecond
)

// fakePath is a data path whose faults a test switches on and off.
type fakePath struct {
	now                      func() time.Duration
	hungAt, watchdog         atomic.Int64
	locked, script           atomic.Bool
	wakes, hangs, recoveries atomic.Int32
}

func (p *fakePath) Progressed() time.Duration {
	if at := p.hungAt.Load(); at != 0 {
		return time.Duration(at)
	}
	return p.now()
}

// Wake never completes, like a loop in a long round.
func (p *fakePath) Wake() <-chan struct{} { p.wakes.Add(1); return nil }
func (p *fakePath) StripesFree() bool     { return !p.locked.Load() }
func (p *fakePath) ScriptRunning() bool   { return p.script.Load() }
func (p *fakePath) hang()                 { p.hungAt.Store(int64(p.now())) }

func (p *fakePath) LockStripes(acquired func()) {
	for p.locked.Load() {
		time.Sleep(time.Millisecond)
	}
	acquired()
}

// run calls test with a running Detector, once with pulses and once without.
func run(t *testing.T, test func(t *testing.T, d *Detector, p *fakePath)) {
	t.Helper()
	for _, every := range []time.Duration{pulse, 0} {
		synctest.Test(t, func(t *testing.T) {
			boot := time.Now().Add(-time.Hour)
			p := &fakePath{now: func() time.Duration { return time.Since(boot) }}
			d := New(p, Options{
				Now: p.now, Interval: func() time.Duration { return interval }, Pulse: every,
				Watchdog: func() time.Duration { return time.Duration(p.watchdog.Load()) },
				Hung:     func() { p.hangs.Add(1) }, Recovered: func() { p.recoveries.Add(1) },
			})
			require.Zero(t, d.Duration(), "before the first check")
			quit := make(chan struct{})
			defer close(quit)
			go d.Run(quit)
			go func() {
				for pulses := time.Tick(every); ; {
					select {
					case <-pulses:
						d.Pulse()
					case <-quit:
						return
					}
				}
			}()
			time.Sleep(time.Second)
			test(t, d, p)
		})
	}
}

func TestIdlePathIsNotStalled(t *testing.T) {
	run(t, func(t *testing.T, d *Detector, p *fakePath) {
		for range 100 {
			time.Sleep(37 * time.Millisecond)
			require.LessOrEqual(t, d.Duration(), interval+progressPoll)
		}
		if d.opts.Pulse > 0 {
			require.EqualValues(t, 1, p.wakes.Load(), "pulses do not wake idle loops")
		}
	})
}

func TestStallIsMeasuredAndEnds(t *testing.T) {
	for name, fault := range map[string]func(*fakePath){"loop": (*fakePath).hang, "stripe": func(p *fakePath) { p.locked.Store(true) }} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, d *Detector, p *fakePath) {
				fault(p)
				time.Sleep(10 * time.Second)
				require.InDelta(t, 10*time.Second, d.Duration(), float64(interval+progressPoll))
				p.hungAt.Store(0)
				p.locked.Store(false)
				time.Sleep(pulse)
				require.Less(t, d.Duration(), interval)
				require.EqualValues(t, 1, p.recoveries.Load())
				require.Zero(t, p.hangs.Load(), "the watchdog is off")
			})
		})
	}
}

func TestLongWorkIsExcused(t *testing.T) {
	run(t, func(t *testing.T, d *Detector, p *fakePath) {
		p.hang()
		time.Sleep(time.Minute)
		d.LongWork(10, func() { require.Greater(t, d.Duration(), 50*time.Second) })
		d.LongWork(longWorkBytes, func() { require.Zero(t, d.Duration()) })
		time.Sleep(time.Second)
		require.Equal(t, time.Second, d.Duration(), "the stall counts from the end of the work")
	})
}

func TestScriptIsExcusedButReportedToTheWatchdog(t *testing.T) {
	run(t, func(t *testing.T, d *Detector, p *fakePath) {
		p.watchdog.Store(int64(time.Second))
		p.script.Store(true)
		p.hang()
		time.Sleep(time.Minute)
		require.Zero(t, d.Duration())
		require.EqualValues(t, 1, p.hangs.Load())
		if d.opts.Pulse > 0 {
			p.script.Store(false)
			require.LessOrEqual(t, d.Duration(), pulse, "the stall counts from the end of the script")
		}
	})
}

func TestWatchdogThatIsSetDuringAHangReportsIt(t *testing.T) {
	run(t, func(t *testing.T, _ *Detector, p *fakePath) {
		p.hang()
		time.Sleep(3 * interval)
		p.watchdog.Store(int64(time.Second))
		time.Sleep(10 * time.Second)
		require.EqualValues(t, 1, p.hangs.Load())
	})
}
