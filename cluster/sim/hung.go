package sim

import "github.com/sextantdb/sextant/cluster/core"

// This file models a disk that hangs: no fsync of the state file or the data files ends until it recovers. The hang outlives a process.

// hang is the state of a node's hung disk.
type hang struct {
	since, until core.Mono
	blocksWrites bool     // as on NFS; otherwise a write without an fsync reaches the page cache
	calls        []func() // the completions that wait, in order
	oldestCall   core.Mono
}

func (p *proc) diskHangs() bool { return p.disk.hang.until > p.w.now }

// hangDisk hangs p's disk until the given time, which may be core.Never.
func (p *proc) hangDisk(until core.Mono) {
	w, h := p.w, &p.disk.hang
	w.log("--- the disk of %s hangs", p)
	if !p.diskHangs() {
		h.since = w.now
	}
	h.until = max(h.until, until)
	if until == core.Never {
		return
	}
	w.at(until-w.now, func() {
		if h.until == until {
			p.endHang()
		}
	})
}

// endHang completes the calls that wait.
func (p *proc) endHang() {
	h := p.disk.hang
	if h.until == 0 {
		return
	}
	p.w.log("--- the disk of %s recovers", p)
	p.disk.hang = hang{}
	p.touched = max(p.touched, p.w.now)
	run := p.life
	for _, complete := range h.calls {
		if p.up && p.life == run { // a trap may end the process
			complete()
		}
	}
}

// afterDisk completes a call of the running process, at once unless the disk hangs.
func (p *proc) afterDisk(complete func()) {
	if !p.diskHangs() {
		complete()
		return
	}
	h := &p.disk.hang
	if len(h.calls) == 0 {
		h.oldestCall = p.w.now
	}
	h.calls = append(h.calls, complete)
}

// diskWait returns core.Local.DiskWait during a hang. An idle node's probe hangs at the latest after T/2.
func (p *proc) diskWait() core.Mono {
	h := &p.disk.hang
	began := max(h.since, p.started) + p.w.p.T/2
	if len(h.calls) > 0 {
		began = min(began, h.oldestCall)
	}
	return max(0, p.w.now-began)
}

// whenStored is whenRunning for the end of a call on the disk.
func (s *server) whenStored(d core.Mono, f func()) {
	s.whenRunning(d, func() {
		if s.p.diskHangs() {
			s.p.afterDisk(func() { s.whenStored(0, f) })
		} else {
			f()
		}
	})
}
