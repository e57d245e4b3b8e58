package main

import (
	"fmt"
	"time"

	"github.com/schollz/progressbar/v3"
)

// progress shows a bar on a terminal, and one line per change elsewhere.
type progress struct {
	t     *terminal
	bar   *progressbar.ProgressBar
	phase string
	done  int
}

func (p *progress) set(phase string, done, total int) {
	if phase == p.phase && done == p.done {
		return
	}
	if phase != p.phase {
		p.clear()
		if p.t.draws {
			p.bar = progressbar.NewOptions(total, progressbar.OptionSetWriter(p.t.err), progressbar.OptionSetDescription(phase),
				progressbar.OptionSetWidth(24), progressbar.OptionShowCount(), progressbar.OptionThrottle(50*time.Millisecond),
				progressbar.OptionClearOnFinish())
		}
	}
	p.phase, p.done = phase, done
	if p.bar != nil {
		_ = p.bar.Set(done) // a drawing error is no reason to stop
		return
	}
	fmt.Fprintf(p.t.err, ">>> %s: %d of %d\n", phase, done, total)
}

// clear removes the bar.
func (p *progress) clear() {
	if p.bar != nil {
		_ = p.bar.Finish()
		p.bar = nil
	}
	p.phase = ""
}
