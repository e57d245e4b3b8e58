package archiver

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

const failureReportInterval = 2 * time.Second

// failureReporter tells the nodes why the archiver fails, so that sextant cluster check can warn. It is safe for concurrent use.
type failureReporter struct {
	source *Source
	latest atomic.Pointer[failure]
}

type failure struct {
	text  string
	until time.Time
}

// note records a failure after which the archiver tries again in retryIn.
func (r *failureReporter) note(err error, retryIn time.Duration) {
	r.latest.Store(&failure{err.Error(), time.Now().Add(retryIn + failureReportInterval)})
}

// run reports until ctx ends. Its first report withdraws that of an earlier process.
func (r *failureReporter) run(ctx context.Context) {
	for shown := true; sleep.For(ctx, failureReportInterval); {
		text := ""
		if f := r.latest.Load(); f != nil && time.Now().Before(f.until) {
			text = f.text
		}
		if text != "" || shown {
			r.send(ctx, text)
		}
		shown = text != ""
	}
}

// send ignores errors: the cluster may be the cause of the failure, and older nodes refuse the report.
func (r *failureReporter) send(ctx context.Context, text string) {
	ctx, cancel := context.WithTimeout(ctx, 2*session.QueryTimeout)
	defer cancel()
	_ = r.source.Use(ctx, func(_ *session.Session, c *session.Cluster) error {
		return session.OnAll(c.Live(), func(_ int, node *session.Remote) error { return node.Do(ctx, "CLUSTER", "ARCHIVE", "REPORT", text) })
	})
}
