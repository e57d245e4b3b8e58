//go:build integration

package apps

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

var advice = regexp.MustCompile(`run (KEYGROUP ADD [^(]+) \(or set`)

// followAdvice runs the command that an error in the application's output recommends, and reports whether there was one.
func (r *run) followAdvice(c *cluster) bool {
	m := advice.FindStringSubmatch(r.producer.Out.String() + r.worker.Out.String())
	if m != nil {
		r.t.Log(m[1])
		c.endpoint.MustRetry(strings.Fields(m[1]))
	}
	return m != nil
}

// startWithoutGroup runs an application until it works or an error names a key group, which must be its preset.
func startWithoutGroup(r *run, c *cluster) {
	r.producer.Start()
	const enough = 20
	advised, working := false, false
	require.True(r.t, proc.Poll(proc.Patience, func() bool {
		if !working && (r.app.delivery == broadcast || len(r.jobs("accepted")) > 0) { // RSMQ's worker exits without a queue
			r.worker.Start()
			working = true
		}
		advised = r.followAdvice(c)
		return advised || len(r.jobs("done")) >= enough
	}), "the application neither works nor names a key group")
	if !advised {
		r.t.Log("no error names a key group")
		c.endpoint.MustRetry("KEYGROUP", "ADD", r.app.preset)
	}
	require.Regexp(r.t, `^\[`+r.app.preset+" ", c.endpoint.Do("KEYGROUP", "LIST"))
	r.producer.Kill()
	r.stopWorker()
}

// drainBacklog starts Laravel's worker on a long queue. With several shards, the queue is too large to copy until it has its group.
func drainBacklog(r *run, c *cluster) {
	r.producer.Argv = append(slices.Clone(r.app.producer[:2]), "fill", strconv.Itoa(*backlog))
	r.producer.Start()
	require.Zero(r.t, r.producer.Code(3*proc.Patience))
	r.worker.Start()
	if *shards > 1 {
		c.Await("an error that names the key group", func() bool { return r.followAdvice(c) })
	}
	for done := []string(nil); len(done) < *backlog; {
		before := len(done)
		c.Await("more jobs", func() bool {
			done = slices.Compact(slices.Sorted(slices.Values(r.jobs("done"))))
			return len(done) >= min(before+1000, *backlog)
		})
	}
	r.stopWorker()
}
