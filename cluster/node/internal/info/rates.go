package info

import (
	"sync"
	"time"
)

// sample holds the counters behind the instantaneous_* fields at one time.
type sample struct {
	at                            time.Duration // since any fixed time
	ops, in, out, replIn, replOut int64
	rounds, roundNs               int64
}

// rateSpan is the number of intervals averaged: 1.6 s, as in Redis.
const rateSpan = 16

// rates is a ring of recent samples.
type rates struct {
	mu   sync.Mutex // guards all below
	last [rateSpan + 1]sample
	n    int // samples since the last reset, the newest at last[(n-1)%len(last)]
}

// add records a sample.
func (r *rates) add(read func() sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last[r.n%len(r.last)] = read()
	r.n++
}

// reset drops all samples, so that no interval spans a CONFIG RESETSTAT.
func (r *rates) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.n = 0
}

// delta returns the growth of two counters between the oldest and the newest sample.
func (r *rates) delta(of, by func(*sample) int64) (grown, span int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.n < 2 {
		return 0, 0
	}
	newest := &r.last[(r.n-1)%len(r.last)]
	oldest := &r.last[max(0, r.n-len(r.last))%len(r.last)]
	return of(newest) - of(oldest), by(newest) - by(oldest)
}

// perSecond returns a counter's rate.
func (r *rates) perSecond(of func(*sample) int64) int64 {
	grown, span := r.delta(of, func(x *sample) int64 { return int64(x.at) })
	return int64(float64(grown) * float64(time.Second) / float64(max(1, span)))
}

// roundMicros is how long a round of an event loop takes, rounded up.
func (r *rates) roundMicros() int64 {
	ns, rounds := r.delta(func(x *sample) int64 { return x.roundNs }, func(x *sample) int64 { return x.rounds })
	return (ns/max(1, rounds) + 999) / 1000
}

// sample reads the counters.
func (n *Node) sample() sample {
	net, repl := &n.Server.Stats, &n.Repl.Counters
	return sample{
		at: time.Since(n.Started), ops: n.Dispatcher.Commands(), in: net.NetInput.Load(), out: net.NetOutput.Load(),
		replIn: repl.InputBytes.Load(), replOut: repl.OutputBytes.Load(), rounds: net.Rounds.Load(), roundNs: net.RoundNs.Load(),
	}
}

// SampleRates samples the counters behind the instantaneous_* fields and INFO history.
// Call it ten times a second, from one goroutine.
func (n *Node) SampleRates() {
	n.rates.add(n.sample)
	n.history.add(time.Now(), n.reading)
}
