package core

import "github.com/sextantdb/sextant/bus"

// writePause is the one pause of a primary's writes. It lasts while a handover or an attempt to yield needs it.
// Invariant: a primary that has yielded has accepted no write after lastWrite.
type writePause struct {
	tok    uint64 // of the pause that the data side was last given; 0 if writes may run
	urgent bool   // that pause has overtaken the pending saves
	count  uint64

	// The attempt to yield.
	leaving   bool
	began     Mono
	successor bus.NodeID // the replica that events name
	drained   bool       // the running writes have ended, and lastWrite is final
	history   bus.ReplID
	lastWrite int64 // it outlasts an attempt, because the next one waits until a replica has reached it
	yieldedAt Mono  // since when renewals are withheld; 0 if they are not
	released  bool  // the primary has also ended its lease early
	retryAt   Mono
}

// yielded reports whether the primary has stopped renewing its lease.
func (p *writePause) yielded() bool { return p.yieldedAt != 0 }

// inForce reports whether the data side has drained its writes under the current pause.
func (p *writePause) inForce(report *Local) bool { return p.tok != 0 && report.Paused == p.tok }

// heldBy reports whether a copy has reached lastWrite.
func (p *writePause) heldBy(c dataCopy) bool {
	return c.stat.ReplID == p.history && c.stat.Offset >= p.lastWrite
}

func (p *writePause) begin(now Mono, successor bus.NodeID) {
	p.leaving, p.began, p.successor = true, now, successor
}

func (p *writePause) end() { p.leaving, p.drained, p.yieldedAt, p.released = false, false, 0, false }

// set returns the effect that starts or ends the pause, or nil if the data side has it already. An urgent pause replaces one that may
// still wait for a save.
func (p *writePause) set(wanted, urgent bool) *Pause {
	switch {
	case wanted && (p.tok == 0 || urgent && !p.urgent):
		p.count++
		p.tok, p.urgent = p.count, urgent
	case !wanted && p.tok != 0:
		p.tok = 0
	default:
		return nil
	}
	return &Pause{Tok: p.tok, Urgent: urgent}
}
