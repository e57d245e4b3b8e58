package command

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
)

// Job is the part of a command that may take long. Its first steps run under the command's locks. If they do not finish it, the host
// detaches it and runs the other steps between the requests of other clients. A Job does not change keys.
type Job interface {
	// Step works for about 0.1 ms at most, and may append to body, which ends the reply. It returns the stripe that t must hold in the
	// next step, or JobUnlocked, JobDone or JobRestart.
	Step(t *store.Txn, body *resp.Writer) int
	// Detach is called before the command's stripes are unlocked. It must make the result independent of later writes and of Ctx.Argv.
	// If it returns false, the job finishes under the locks.
	Detach(t *store.Txn) bool
	// Bytes is the memory of a detached job, which counts toward its client's.
	Bytes() int64
	// Reply writes the part of the reply that precedes the body. It must not use keys.
	Reply(c *Ctx)
	// Close is the last call, also for a job that did not finish. It may run on any goroutine.
	Close()
}

// The results of Job.Step other than a stripe.
const (
	JobUnlocked = -1 - iota // the next step needs no stripe
	JobDone                 // call Reply
	JobRestart              // run the command again; only for a detached job of a read-only command
)

// JobOptions control the scheduling of a Job. They apply to read-only commands.
type JobOptions struct {
	// Limit, if positive, bounds the command's detached jobs on one event loop. Further calls wait and then start over.
	Limit int
	// CancelOnEOF disconnects a client that has closed its side, although it may still be reading.
	CancelOnEOF bool
}

// Preparation is long work that needs only the arguments of a command, such as decoding them.
type Preparation interface {
	// Prepare runs on any goroutine, without locks. The result may refer to argv. It is discarded once canceled reports true.
	Prepare(argv [][]byte, canceled func() bool)
}

// RunJob leaves the rest of the command to j. The handler must have written no reply, and returns right after it.
func (c *Ctx) RunJob(j Job, o JobOptions) { c.Host.RunJob(j, o) }

// Prepare reports whether the host will run p and then admit, route and run the command again. If so, the handler returns without a
// reply or a change. Otherwise, as in a transaction, it does the work itself.
func (c *Ctx) Prepare(p Preparation) bool { return c.Host.Prepare(p) }

// Prepared returns the finished Preparation of this call, or nil.
func (c *Ctx) Prepared() Preparation { return c.Host.Prepared() }
