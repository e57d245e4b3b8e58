//go:build integration

package stress

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// probes are short requests that wait for locks in different ways. They run on every node in every round.
var probes = [...]string{
	"GET probe{<tag>}",
	"MULTI; GET probe{<tag>}; CONFIG GET hz; EXEC",
	"DBSIZE",
	"DEL probe{<tag>}",
	"EVAL <forward> 1 probe{<tag>} GET probe{<tag>}",
	"EVAL return 0",
}

// answers counts the replies to each probe on one node.
type answers [len(probes)]atomic.Int64

func (o *round) startProbes() []answers {
	counts := make([]answers, len(o.nodes))
	for at, n := range o.nodes {
		for i, probe := range probes {
			o.repeat(n.Addr(), 20*time.Millisecond, func(s *session) {
				s.tag, s.scattered = s.random.IntN(tags), false
				if !strings.HasPrefix(s.do(probe), "-IOERR") {
					counts[at][i].Add(1)
				}
			})
		}
	}
	return counts
}

// A probe starves if it has fewer than enoughAnswers after starvationTime, and starvationRatio times fewer than another probe of its
// node. A busy machine slows both.
const (
	enoughAnswers   = 5
	starvationRatio = 50
)

// starving returns the index of a probe that starves, or -1.
func starving(counts []int64, elapsed time.Duration) int {
	least := slices.Min(counts)
	if elapsed < *starvationTime || least >= enoughAnswers || slices.Max(counts) < starvationRatio*(least+1) {
		return -1
	}
	return slices.Index(counts, least)
}

// awaitProbes keeps the load running until every probe has been served, or one starves.
func (o *round) awaitProbes(all []answers) {
	began := time.Now()
	for at, n := range o.nodes {
		proc.Poll(proc.Forever, func() bool {
			var counts []int64
			for i := range probes {
				counts = append(counts, all[at][i].Load())
			}
			if i := starving(counts, time.Since(began)); i >= 0 {
				o.fail(&nodeError{n.Addr(), fmt.Sprintf("starves %q; the probes got %v replies", probes[i], counts)})
			}
			return o.failed() || slices.Min(counts) >= enoughAnswers
		})
	}
}
