package dispatch

import (
	"io"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// jobQueue schedules the jobs of one event loop. Owned by the loop.
type jobQueue struct {
	runnable []*job                      // those with steps left, in round-robin order
	waiting  map[*command.Command][]*job // those beyond their command's limit, oldest first
	active   map[*command.Command]int    // all others
	posted   bool                        // run is scheduled
}

func newJobQueue() jobQueue {
	return jobQueue{waiting: map[*command.Command][]*job{}, active: map[*command.Command]int{}}
}

func (q *jobQueue) hasRoom(cmd *command.Command, limit int) bool {
	return limit <= 0 || q.active[cmd] < limit
}

func (q *jobQueue) add(j *job) {
	if !q.hasRoom(j.cmd, j.Limit) {
		q.waiting[j.cmd] = append(q.waiting[j.cmd], j)
		return
	}
	q.active[j.cmd]++
	switch {
	case j.steps != nil:
		q.runnable = append(q.runnable, j)
		q.schedule(true)
	case j.preparation != nil:
		go func() {
			j.preparation.Prepare(j.argv, j.canceled.Load)
			q.end(j)
		}()
	default:
		q.end(j)
	}
}

// forget removes j if it is waiting.
func (q *jobQueue) forget(j *job) {
	q.waiting[j.cmd] = slices.DeleteFunc(q.waiting[j.cmd], func(other *job) bool { return other == j })
}

// end finishes an active job in the next round. A command that starts over may take its place before the waiting ones. Any goroutine.
func (q *jobQueue) end(j *job) {
	conn := j.c.conn
	conn.Loop().Post(func() {
		q.active[j.cmd]--
		conn.DoNow(j.finish)
		if j.c.job == j { // the connection is closing
			j.cancel()
		}
		if j.steps != nil {
			go j.steps.Close() // it may free a large value that was deleted meanwhile
		}
		if waiting := q.waiting[j.cmd]; len(waiting) > 0 && q.hasRoom(j.cmd, waiting[0].Limit) {
			next := waiting[0]
			q.forget(next)
			q.add(next)
		}
	})
}

// schedule calls run in the next round, or once the stripes that the jobs need may be free.
func (q *jobQueue) schedule(now bool) {
	if q.posted || len(q.runnable) == 0 {
		return
	}
	q.posted = true
	if c := q.runnable[0].c; now {
		c.conn.Loop().Post(q.run)
	} else {
		c.w.waits.later(c.conn.Loop(), q.run)
	}
}

// run gives the jobs one turn together.
func (q *jobQueue) run() {
	left := int64(turnNs)
	for n := len(q.runnable); n > 0 && left > 0; n-- {
		j := q.runnable[0]
		q.runnable[0], q.runnable = nil, q.runnable[1:]
		switch {
		case j.canceled.Load() || j.unwanted():
		case j.abandoned():
			j.c.conn.Close(io.EOF)
		case j.overBudget():
			j.giveUp()
		default:
			left -= j.advance(left)
		}
		if j.canceled.Load() || j.unwanted() || j.c.conn.Closing() || j.done() {
			q.end(j)
		} else {
			q.runnable = append(q.runnable, j)
		}
	}
	q.posted = false
	q.schedule(left < turnNs)
}

// abandoned reports whether the client is presumed to have left. An entry node never half-closes a link.
func (j *job) abandoned() bool {
	return j.c.conn.InputEnded() && (j.c.hook().IsLink() || j.CancelOnEOF && j.ns >= eofGraceNs)
}

// giveUp frees the job's memory at once, so that the other jobs can continue.
func (j *job) giveUp() {
	j.steps.Close()
	j.steps, j.body, j.next, j.noYield = nil, resp.Writer{}, command.JobRestart, true
	j.c.updateCost()
}

func (j *job) done() bool {
	return j.next == command.JobDone || j.next == command.JobRestart || j.body.Full()
}

// advance runs steps for about ns, and returns the time that they took.
func (j *job) advance(ns int64) (took int64) {
	w := j.c.w
	w.nowMs = j.c.conn.Loop().NowMs
	for start := w.d.clock(); took < ns && !j.done(); took = max(w.d.clock()-start, 1) {
		if j.next == command.JobUnlocked {
			w.txn.Begin(w.d.store, w.nowMs)
		} else if !w.reach(slot.Slot(j.next)) {
			break // the job stays runnable
		}
		j.next = j.steps.Step(&w.txn, &j.body)
		w.txn.End()
	}
	j.ns += took
	j.c.updateCost()
	return took
}
