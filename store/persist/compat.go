package persist

import "time"

// callbacks implements writeLog and AOFObserver with the function fields of AOFOptions from release 0.1.0.
type callbacks struct{ o *AOFOptions }

func (c callbacks) tap() (Tap, int)    { return c.o.Tap() }
func (c callbacks) mark() (int64, int) { return c.o.Mark() }
func (c callbacks) Total() int64       { return c.o.Total() }
func (c callbacks) Synced(total int64) { c.o.Synced(total) }
func (c callbacks) Fatal(err error)    { c.o.Fatal(err) }

func (c callbacks) Quiesce() func() {
	if c.o.Quiesce == nil {
		return func() {}
	}
	return c.o.Quiesce()
}

func (c callbacks) HealthChanged() {
	if c.o.Trouble != nil {
		c.o.Trouble()
	}
}

func (c callbacks) Complete(complete bool) {
	if c.o.Whole != nil {
		c.o.Whole(complete)
	}
}

func (c callbacks) Latency(event string, took time.Duration) {
	if c.o.Slow != nil {
		c.o.Slow(event, took)
	}
}
