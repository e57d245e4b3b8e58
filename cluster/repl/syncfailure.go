package repl

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/sextantdb/sextant/store/stat"
)

// syncFailures records the full syncs that this node has ended early. The protocol has no way to tell the receiver why, so a
// backup tool reads the reason from INFO. Any goroutine may use it.
type syncFailures struct {
	count stat.Counter
	last  atomic.Pointer[string]
}

// note must precede the closing of the receiver's connection.
func (f *syncFailures) note(format string, args ...any) {
	f.last.Store(new(strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " ")))
	f.count.Inc()
}

func (f *syncFailures) register(s *stat.Section) {
	s.Counted("repl_sync_errors", "full syncs that this node ended early", &f.count)
	s.Text("repl_last_sync_error", "why it ended the last one", func() string {
		if why := f.last.Load(); why != nil {
			return *why
		}
		return ""
	})
}

// abortLocked drops a replica, and records why if it is in a full sync. REQUIRES: e.mu.
func (e *primarySide) abortLocked(r *Replica, why string) {
	if !r.gone && !r.progress.Fed() {
		e.syncFailures.note("%s", why)
	}
	e.dropLocked(r)
}
