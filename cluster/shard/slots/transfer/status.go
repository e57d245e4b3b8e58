package transfer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/slotplan"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

// phaseNames are the closest states of Valkey and Redis, each at the source and at the target.
var phaseNames = [...]struct{ valkey, redis [2]string }{
	queued:     {[2]string{"waiting-to-snapshot", "waiting-for-ack"}, [2]string{"wait-bgsave-start", "none"}},
	connecting: {[2]string{"connecting", "waiting-for-ack"}, [2]string{"wait-rdbchannel", "connecting"}},
	copying:    {[2]string{"snapshotting", "receiving-snapshot"}, [2]string{"send-bulk-and-stream", "accumulate-buffer"}},
	catchingUp: {[2]string{"replicating", "waiting-for-paused"}, [2]string{"send-stream", "wait-stream-eof"}},
	handingOff: {[2]string{"failover-paused", "failover-requested"}, [2]string{"handoff", "takeover"}},
	succeeded:  {[2]string{"success", "success"}, [2]string{"completed", "completed"}},
	failed:     {[2]string{"failed", "failed"}, [2]string{"failed", "failed"}},
	cancelled:  {[2]string{"cancelled", "cancelled"}, [2]string{"canceled", "canceled"}},
}

const (
	valkeyStatusReply = "[{'name': bulk, 'operation': 'EXPORT' | 'IMPORT', 'slot_ranges': bulk, 'target_node': bulk, 'source_node': bulk, " +
		"'create_time': int, 'last_update_time': int, 'last_ack_time': int, 'state': bulk, 'message': bulk, 'cow_size': int, " +
		"'remaining_repl_size': int, 'keys_done'?: int, 'keys_total'?: int, 'bytes_done'?: int, 'bytes_total'?: int, 'eta_ms'?: int, " +
		"'write_pause_ms'?: int, 'plan_slots_done'?: int, 'plan_slots_total'?: int, 'plan_eta_ms'?: int}...]"
	redisStatusReply = "[{'id': bulk, 'slots': bulk, 'source': bulk, 'dest': bulk, 'operation': 'migrate' | 'import', 'state': bulk, " +
		"'last_error': bulk, 'retries': int, 'create_time': int, 'start_time': int, 'end_time': int, 'write_pause_ms': int}...]"
)

// report writes the status of one job.
type report struct {
	*job
	now  status
	self string
	w    *resp.Writer
}

// list replies with the wanted jobs, newest first.
func (e *Engine) list(w *resp.Writer, wanted func(*job) bool, format func(report)) {
	var reports []report
	self := e.cluster.View().Self.String()
	e.mu.Lock()
	for _, j := range slices.Backward(e.jobs) {
		if wanted(j) {
			reports = append(reports, report{j, j.status, self, w})
		}
	}
	e.mu.Unlock()
	w.Array(len(reports))
	for _, r := range reports {
		format(r)
	}
}

func (r report) text(name, value string) {
	r.w.BulkString(name)
	r.w.BulkString(value)
}

// byRole writes the first value at the source and the second at the target.
func (r report) byRole(name string, values [2]string) {
	if r.exporting {
		r.text(name, values[0])
	} else {
		r.text(name, values[1])
	}
}

func (r report) int(name string, value int64) {
	r.w.BulkString(name)
	r.w.Int(value)
}

func (r report) valkey() {
	fields := 12
	if r.exporting {
		fields += 6
		defer r.progress()
	}
	if r.plan != nil {
		fields += 3
	}
	r.w.Map(fields)
	r.text("name", r.id)
	r.byRole("operation", [2]string{"EXPORT", "IMPORT"})
	r.text("slot_ranges", formatRanges(&r.slots))
	r.byRole("target_node", [2]string{r.now.peer.String(), r.self})
	r.byRole("source_node", [2]string{r.self, r.now.peer.String()})
	r.int("create_time", r.created.Unix())
	r.int("last_update_time", r.now.updated.Unix())
	r.int("last_ack_time", max(r.ackedAt.Load(), r.created.Unix()))
	r.byRole("state", phaseNames[r.now.phase].valkey)
	r.text("message", r.now.message)
	r.int("cow_size", 0) // the memory of a forked child, and there is none
	r.int("remaining_repl_size", r.backlog.Load())
}

func (r report) progress() {
	keys, done := r.keysDone.Load(), r.bytesDone.Load()
	keysTotal, total, eta := max(keys, r.keysTotal.Load()), max(done, r.bytesTotal.Load()), int64(-1)
	switch p := r.now.phase; {
	case p > copying && p <= succeeded:
		keysTotal, total, eta = keys, done, 0
	case p == copying && done > 0:
		eta = int64(float64(time.Since(r.now.started).Milliseconds()) * float64(total-done) / float64(done))
	}
	r.int("keys_done", keys)
	r.int("keys_total", keysTotal)
	r.int("bytes_done", done)
	r.int("bytes_total", total)
	r.int("eta_ms", eta)
	r.int("write_pause_ms", r.now.pause.Milliseconds())
	if r.plan != nil {
		r.planProgress(float64(done)/float64(max(total, 1)), eta)
	}
}

// planProgress takes the share of the job that is copied, and the job's remaining milliseconds or -1.
func (r report) planProgress(copied float64, eta int64) {
	slots := int64(r.slots.Len())
	done := int64(float64(slots-1) * copied)
	if r.now.phase == succeeded {
		done = slots
	} else if r.now.phase.finished() {
		done = 0
	}
	if eta >= 0 {
		eta = slotplan.TimeLeft(time.Since(r.plan.began), time.Duration(eta)*time.Millisecond, int(r.plan.moved+slots), int(r.plan.total)).Milliseconds()
	}
	r.int("plan_slots_done", min(r.plan.moved+done, r.plan.total))
	r.int("plan_slots_total", r.plan.total)
	r.int("plan_eta_ms", eta)
}

func (r report) redis() {
	started, ended := int64(-1), int64(-1)
	if !r.now.started.IsZero() {
		started = r.now.started.UnixMilli()
	}
	if r.now.phase.finished() {
		ended = r.now.updated.UnixMilli()
	}
	r.w.Map(12)
	r.text("id", r.id)
	r.text("slots", formatRanges(&r.slots))
	r.byRole("source", [2]string{r.self, r.now.peer.String()})
	r.byRole("dest", [2]string{r.now.peer.String(), r.self})
	r.byRole("operation", [2]string{"migrate", "import"})
	r.byRole("state", phaseNames[r.now.phase].redis)
	r.text("last_error", r.now.message)
	r.int("retries", r.now.retries)
	r.int("create_time", r.created.UnixMilli())
	r.int("start_time", started)
	r.int("end_time", ended)
	r.int("write_pause_ms", r.now.pause.Milliseconds())
}

// formatRanges writes a single slot as a range too, because valkey-cli finds its job by this text.
func formatRanges(slots *slot.Set) string {
	var parts []string
	for _, r := range slots.Ranges() {
		parts = append(parts, fmt.Sprintf("%d-%d", r.First, r.Last))
	}
	return strings.Join(parts, " ")
}

// Register adds the engine's fields to an INFO section.
func (e *Engine) Register(s *stat.Section) {
	sum := func(of func(*job) int64) func() int64 {
		return func() (n int64) {
			for _, j := range e.running() {
				n += max(of(j), 0)
			}
			return n
		}
	}
	s.Int("slot_migrations_active", "Atomic slot migrations that are running or queued.", stat.Gauge, sum(func(*job) int64 { return 1 }))
	s.Counted("slot_migrations_completed", "Atomic slot migrations that succeeded.", &e.completed)
	s.Counted("slot_migrations_failed", "Atomic slot migrations that failed.", &e.failed)
	s.Int("slot_migration_keys_remaining", "Keys that the running export has yet to copy.", stat.Gauge,
		sum(func(j *job) int64 { return j.keysTotal.Load() - j.keysDone.Load() }))
	s.Int("slot_migration_bytes_remaining", "Memory of the keys that the running export has yet to copy.", stat.Gauge,
		sum(func(j *job) int64 { return j.bytesTotal.Load() - j.bytesDone.Load() }))
	s.Int("slot_migration_transit_slots", "Slots that are being imported, frozen or trimmed.", stat.Gauge, func() int64 {
		e.mu.Lock()
		defer e.mu.Unlock()
		return int64(e.table.CountInTransit(e.Ledger.Transit()))
	})
	s.Counted("slot_migration_sent_bytes", "Bytes sent to migration targets.", &e.sentBytes)
	s.Counted("slot_migration_trimmed_keys", "Keys deleted after a completed export or a failed import.", &e.trimmedKeys)
}
