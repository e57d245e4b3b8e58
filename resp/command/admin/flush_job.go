package admin

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
)

// flushStep is the number of keys that one step frees.
const flushStep = 256

// flushJob is the command.Job that frees the keys of a synchronous flush. If it is canceled, housekeeping frees the rest.
type flushJob struct {
	stripe int
	reply  func(*command.Ctx)
}

func (j *flushJob) Step(t *store.Txn, _ *resp.Writer) int {
	if t.ReclaimSync(flushStep) > 0 {
		return j.stripe
	}
	j.stripe++
	if j.stripe == t.Store().Stripes() || t.HoldsAll() {
		return command.JobDone
	}
	return j.stripe
}

func (j *flushJob) Reply(c *command.Ctx) { j.reply(c) }
func (*flushJob) Detach(*store.Txn) bool { return true }
func (*flushJob) Bytes() int64           { return 0 }
func (*flushJob) Close()                 {}
