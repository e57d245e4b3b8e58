package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/slotplan"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

const (
	// jobAttempts bounds the failed jobs for one batch.
	jobAttempts = 8
	// jobPoll is the first delay between two requests for a job's status. It grows to PollInterval.
	jobPoll = 5 * time.Millisecond
)

// errNoAtomic means that the nodes cannot run an atomic migration, usually because they cannot log in to each other.
var errNoAtomic = errors.New("atomic slot migration is unavailable")

// exportJob is an entry of CLUSTER GETSLOTMIGRATIONS.
type exportJob struct{ resp.Value }

func (j exportJob) text(name string) string { v, _ := j.Get(name); return v.Text() }

func (j exportJob) int(name string) int64 { v, _ := j.Get(name); return v.Int }

func (j exportJob) running() bool {
	return !slices.Contains([]string{"success", "failed", "cancelled"}, j.text("state"))
}

// jobError is the reason for which a job ended without moving its slots.
type jobError struct {
	message   string
	cancelled bool
}

func (e *jobError) Error() string { return e.message }

// findExport returns the newest job for b on its source.
func findExport(ctx context.Context, source *session.Remote, b *manage.Transfers) (job exportJob, found bool, err error) {
	var ranges []string
	for _, r := range b.Slots.Ranges() {
		ranges = append(ranges, fmt.Sprintf("%d-%d", r.First, r.Last))
	}
	list, err := source.Call(ctx, session.QueryTimeout, "CLUSTER", "GETSLOTMIGRATIONS")
	for _, entry := range list.Elems {
		if j := (exportJob{entry}); j.text("target_node") == b.To && j.text("slot_ranges") == strings.Join(ranges, " ") {
			return j, true, nil
		}
	}
	return exportJob{}, false, err
}

// moveAtomically moves one batch. The plan has only estimates of the slots' sizes, so it halves a job for which the target would
// have to evict. A single slot moves then only under IgnoreCapacity, or if the target has the same cache databases.
func (m *mover) moveAtomically(ctx context.Context, b manage.Transfers) error {
	refusal := m.repeatJob(ctx, b, evictNever)
	if refusal == nil || !strings.Contains(refusal.Error(), capacity.WouldEvict) {
		return refusal
	}
	if b.Slots.Len() > 1 {
		for _, b.Slots = range capacity.Halves(&b.Slots) {
			if err := m.moveAtomically(ctx, b); err != nil {
				return err
			}
		}
		return nil
	}
	if m.sharesCaches(ctx, &b) {
		return m.repeatJob(ctx, b, evictOnce)
	}
	if !m.IgnoreCapacity {
		return refusal
	}
	return m.repeatJob(ctx, b, evictAlways)
}

// eviction says whether the target of a job may evict during the copy.
type eviction int

const (
	evictNever eviction = iota
	evictOnce           // the job is not repeated once it has sent keys
	evictAlways
)

// repeatJob moves slots in one job. It repeats failed jobs and follows failovers on both sides.
func (m *mover) repeatJob(ctx context.Context, planned manage.Transfers, evict eviction) error {
	b := planned
	b.From, b.To = cmp.Or(m.successors[b.From], b.From), cmp.Or(m.successors[b.To], b.To)
	defer func() { m.successors[planned.From], m.successors[planned.To] = b.From, b.To }()
	for failures, active := 0, time.Now(); ; session.Pause(ctx) {
		job, err := m.runJob(ctx, &b, evict != evictNever)
		if job.int("bytes_done") > 0 {
			failures, active = failures+1, time.Now()
		}
		outcome, why := moveCommitted, ""
		if err != nil {
			outcome, why = m.classify(ctx, &b, err)
		}
		failure, jobFailed := errors.AsType[*jobError](err)
		switch stalled := time.Since(active); {
		case outcome == moveCommitted:
			m.slots, m.keys = m.slots+b.Slots.Len(), m.keys+int(job.int("keys_total"))
			return nil
		case session.ErrorCode(err) == resp.NoPerm, jobFailed && loginRefused(failure.message):
			return fmt.Errorf("%w: %w", errNoAtomic, err)
		case jobFailed && (failure.cancelled || strings.Contains(failure.message, "OOM") || strings.Contains(failure.message, "function library")),
			session.Expired(ctx), failures == jobAttempts, stalled > stallTimeout, outcome == moveFailed && stalled > gossipTimeout:
			return err
		case evict == evictOnce && failures > 0:
			return fmt.Errorf("%w; the job is not repeated, because its target may have evicted cache keys for it", err)
		}
		m.ReportProgress("moving slots, waiting: "+why, m.slots, m.total)
		for range 4 { // each attempt is logged and stays in the source's history
			session.Pause(ctx)
		}
	}
}

func loginRefused(message string) bool {
	return slices.ContainsFunc([]string{"NOAUTH", "NOPERM", "WRONGPASS", "without any password configured"},
		func(code string) bool { return strings.Contains(message, code) })
}

// runJob starts the job for b, or joins it if it is running, and waits for its end. It returns the last status that it saw.
func (m *mover) runJob(ctx context.Context, b *manage.Transfers, evict bool) (last exportJob, err error) {
	source := m.cluster.Remotes[b.From]
	job, found, err := findExport(ctx, source, b)
	if err == nil && (!found || !job.running()) {
		err = m.startJob(ctx, source, b, evict)
	}
	reported := time.Now()
	for delay := jobPoll; err == nil; delay = min(delay+time.Millisecond, session.PollInterval) {
		time.Sleep(delay)
		switch job, found, err = findExport(ctx, source, b); {
		case err != nil:
			return last, err
		case !found:
			return last, &jobError{message: source.Addr + " has restarted"}
		case job.text("state") == "success":
			return job, nil
		case !job.running():
			return job, &jobError{job.text("message"), strings.Contains(job.text("message"), "cancelled by the operator")}
		}
		last = job
		if time.Since(reported) >= time.Second {
			reported = time.Now()
			m.reportJob(job, b.Slots.Len())
		}
	}
	return last, err
}

// startJob also tells the source how far the whole move is, so that the console can show it.
func (m *mover) startJob(ctx context.Context, source *session.Remote, b *manage.Transfers, evict bool) error {
	argv := session.AppendRanges([]string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"}, b.Slots.Ranges()...)
	argv = append(argv, "NODE", b.To, "RATE", strconv.FormatInt(m.Rate, 10))
	if !evict {
		argv = append(argv, "NOEVICT")
	}
	plan := []string{"PLAN", strconv.Itoa(m.slots), strconv.Itoa(m.total), strconv.FormatInt(time.Since(m.began).Milliseconds(), 10)}
	err := source.Do(ctx, slices.Concat(argv, plan)...)
	if errors.Is(err, resp.ErrSyntax) { // release 0.11.0 and older lack PLAN
		return source.Do(ctx, argv...)
	}
	return err
}

func (m *mover) reportJob(j exportJob, slots int) {
	done, total := j.int("bytes_done"), j.int("bytes_total")
	text := fmt.Sprintf("moving slots, %d of %d keys, %.1f of %.1f MB", j.int("keys_done"), j.int("keys_total"), float64(done)/1e6, float64(total)/1e6)
	if j.text("state") == "replicating" {
		text += ", waiting for the target to store them"
	} else if eta := j.int("eta_ms"); eta >= 0 {
		text += fmt.Sprintf(", ETA %v", slotplan.TimeLeft(time.Since(m.began), time.Duration(eta)*time.Millisecond, m.slots+slots, m.total).Round(time.Second))
	}
	m.ReportProgress(text, m.slots+int(int64(slots-1)*done/max(total, 1)), m.total)
}

// trimmed holds when a node has deleted the keys of the slots that it gave away, or is busy with another migration.
func trimmed(ctx context.Context, r *session.Remote) error {
	info, _ := r.Info(ctx, "INFO", "cluster") // the final check reports a node that is down
	if slots := info["slot_migration_transit_slots"]; slots != "0" && info["slot_migrations_active"] == "0" {
		return fmt.Errorf("it is still deleting the keys of %s slots", slots)
	}
	return nil
}

// moveAll moves the batches in order, and waits until the nodes have cleaned up.
func (m *mover) moveAll(ctx context.Context, batches []manage.Transfers, steps []string) error {
	for i, b := range batches {
		if !m.KeyByKey {
			err := m.moveAtomically(ctx, b)
			if err == nil {
				m.ReportProgress("moving slots", m.slots, m.total)
				continue
			}
			if !errors.Is(err, errNoAtomic) || m.Rate > 0 {
				return session.Errorf("Every slot is whole on one shard. A job that is still running continues; see CLUSTER GETSLOTMIGRATIONS on the source.",
					"%s: %s", steps[i], session.Explain(err))
			}
			m.KeyByKey = true
			m.ReportProgress("moving key by key, because "+err.Error(), m.slots, m.total)
		}
		var moves []manage.Move
		for s := range b.Slots.All {
			moves = append(moves, manage.Move{Slot: s, From: b.From, To: b.To})
		}
		for _, part := range manage.Group(moves, session.BatchSlots) {
			if err := m.moveWithRetry(ctx, part); err != nil {
				return session.Errorf("Slots may be left open. Run sextant cluster fix, then repeat this command.", "%s: %s", steps[i], session.Explain(err))
			}
		}
	}
	if m.KeyByKey {
		return nil
	}
	var involved []*session.Remote
	for _, id := range m.successors {
		if r := m.cluster.Remotes[id]; !slices.Contains(involved, r) {
			involved = append(involved, r)
		}
	}
	return m.Await(ctx, "deleting the moved keys", involved, trimmed)
}
