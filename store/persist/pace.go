package persist

import (
	"context"
	"time"
)

// Pace slows a save or a load down key by key, so that tests can look at one that is under
// way (rdb-key-save-delay, key-load-delay). The zero value does not.
type Pace struct {
	// Micros is asked for at every key: how many microseconds to wait behind it. A negative number -n asks for an
	// n-th of a microsecond. Nil: never.
	Micros func() int64

	// owed is what was asked for and not waited yet; negative after a timer that took longer. Owned by the goroutine
	// that saves or loads.
	owed time.Duration
}

const (
	// paceLeast is the shortest wait: timers take about as long anyway, so that what is less gathers over several keys.
	paceLeast = time.Millisecond
	// paceStep is how soon a wait notices that Micros asks for less.
	paceStep = 10 * time.Millisecond
)

// Wait waits behind one key, or behind later ones for several. It returns the context's cause when that ends first.
func (p *Pace) Wait(ctx context.Context) error {
	if p.due() {
		return p.wait(ctx)
	}
	return nil
}

// unless returns a Pace that does not wait while hurry reports true.
func (p *Pace) unless(hurry func() bool) Pace {
	if p.Micros == nil {
		return Pace{}
	}
	return Pace{Micros: func() int64 {
		if hurry() {
			return 0
		}
		return p.Micros()
	}}
}

// due counts a key, and reports whether it is time to wait.
func (p *Pace) due() bool {
	if p.Micros == nil {
		return false
	}
	p.owed += p.perKey()
	return p.owed >= paceLeast
}

func (p *Pace) perKey() time.Duration {
	us := p.Micros()
	if us < 0 {
		return time.Microsecond / time.Duration(-us)
	}
	return time.Duration(us) * time.Microsecond
}

// wait waits what is owed, or as long as Micros says by then.
func (p *Pace) wait(ctx context.Context) error {
	for p.owed >= paceLeast {
		began := time.Now()
		t := time.NewTimer(min(p.owed, paceStep))
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return context.Cause(ctx)
		}
		p.owed = max(min(p.owed-time.Since(began), p.perKey()), -paceLeast)
	}
	return nil
}
