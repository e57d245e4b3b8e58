package node

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/stall"
	"github.com/sextantdb/sextant/store"
)

// newStallDetector returns the detector of f's data path, which must be built before the detector runs. pulse and recovered are
// described in stall.Options.
func (f *front) newStallDetector(pulse time.Duration, recovered func()) *stall.Detector {
	return stall.New(dataPath{f}, stall.Options{
		Now:   func() time.Duration { return time.Duration(agent.BootTime()) },
		Pulse: pulse, Recovered: recovered,
		// The cluster protocol tolerates a stall of a quarter of the node timeout, which is five checks.
		Interval: func() time.Duration { return min(clustermode.NodeTimeout(f.cfg.Now())/20, 500*time.Millisecond) },
		Watchdog: func() time.Duration {
			v := f.cfg.Now()
			if v.WatchdogPeriod == 0 {
				return 0
			}
			return time.Duration(max(v.WatchdogPeriod, 2*1000/v.Hz)) * time.Millisecond // at least two ticks, as in Redis
		},
		Hung: func() { f.log.WarningLines("--- WATCHDOG TIMER EXPIRED ---\n" + stall.Stacks() + "--------") },
	})
}

// dataPath implements stall.DataPath.
type dataPath struct{ f *front }

func (p dataPath) Progressed() time.Duration { return time.Duration(p.f.srv.Progressed()) }

func (p dataPath) ScriptRunning() bool { return p.f.disp.ScriptAlive() || p.f.disp.Busy() != "" }

func (p dataPath) Wake() <-chan struct{} {
	p.f.srv.Probe()
	loops, done := p.f.srv.Loops(), make(chan struct{})
	var answered atomic.Int64
	for _, l := range loops {
		l.Post(func() {
			if answered.Add(1) == int64(len(loops)) {
				close(done)
			}
		})
	}
	return done
}

func (p dataPath) StripesFree() bool {
	var t store.Txn
	for i := range p.f.store.Stripes() {
		if !t.TryBeginStripe(p.f.store, 0, i) {
			return false
		}
		t.End()
	}
	return true
}

func (p dataPath) LockStripes(acquired func()) {
	var t store.Txn
	for i := range p.f.store.Stripes() {
		// Queue for the lock: polling would rarely find it free between the commands of a busy loop.
		t.BeginStripe(p.f.store, nowMs(), i)
		t.End()
		acquired()
	}
}
