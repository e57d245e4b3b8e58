package generic

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/store"
)

const (
	// maxKeysJobs is low because each job adds work and memory to the writes that create or delete keys.
	maxKeysJobs = 2
	// keysStepBytes divided by the length of the pattern is the number of keys in one step.
	keysStepBytes = 4 << 10
)

// keysJob is the command.Job of KEYS.
type keysJob struct {
	*store.KeyList
	pattern []byte
	matcher glob.Matcher
	matches int
}

func keys(c *command.Ctx) {
	if !c.CheckPatterns(c.Argv[1]) {
		return
	}
	if c.OnlySlots != nil {
		keysInSlots(c)
		return
	}
	pattern := bytes.Clone(c.Argv[1])
	c.RunJob(&keysJob{KeyList: c.Txn.ListKeys(), pattern: pattern, matcher: glob.NewMatcher(pattern)}, command.JobOptions{Limit: maxKeysJobs})
}

func (j *keysJob) Step(t *store.Txn, body *resp.Writer) int {
	if j.Flushed() {
		return command.JobRestart
	}
	all := string(j.pattern) == "*"
	stripe, done := j.KeyList.Step(t, 1+keysStepBytes/max(len(j.pattern), 4), func(key []byte) {
		if all || j.matcher.Match(key) {
			body.Bulk(key)
			j.matches++
		}
	})
	if done {
		return command.JobDone
	}
	return stripe
}

func (j *keysJob) Detach(*store.Txn) bool {
	j.KeyList.Detach()
	return true
}

func (j *keysJob) Reply(c *command.Ctx) { c.Out.Array(j.matches) }
