package node

import (
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store/persist"
)

// This file connects the commit tracker to the dispatcher, the server and the AOF.

// replReplies implements repl.Replies.
type replReplies struct{ n *node }

func (r replReplies) Release(total int64)  { r.n.srv.Release(total) }
func (r replReplies) SendReplies(f func()) { r.n.srv.SendReplies(f) }
func (r replReplies) Written() int64       { return r.n.aof.Written() }
func (r replReplies) FlushAOF()            { r.n.aof.Expedite() }
func (r replReplies) InSyncChanged()       { r.n.mode.Poke() }

func (r replReplies) ShareInput(in server.Input) (stop func()) { return r.n.srv.ShareInput(in) }

// commitFollows makes replies wait as appendonly, appendfsync and cluster-consistency require.
func (n *node) commitFollows(v *config.Values) {
	n.commitMu.Lock()
	defer n.commitMu.Unlock()
	fsync := v.AppendOnly && v.AppendFsync == config.FsyncAlways && !n.files.FsyncRelaxed()
	n.commits.SetFsync(fsync)
	strict := host.IsStrict(n.cfg.Now()) // at startup, v may be older than a switch
	if !v.AppendOnly && !strict {
		n.disp.SetCommit(nil, false)
		return
	}
	n.disp.SetCommit(&groupCommit{n.commits, n}, fsync || strict)
	n.aof.Commit() // the writer reads the policy again
}

// groupCommit implements dispatch.Commit.
type groupCommit struct {
	*commit.Tracker
	n *node
}

// RoundEnded performs one write, or one fsync, for all clients of the round. It blocks the event loop while the AOF
// is too far behind in bytes or in time.
func (c *groupCommit) RoundEnded(l *server.Loop) (again bool) {
	a := c.n.aof
	if a.Lag() > 0 {
		if c.Fsync() {
			again = a.SyncNow()
		} else if pending := a.WriteNow(); pending != 0 && l.HoldWriteReplies(c, pending) {
			a.Expedite()
		}
	}
	c.n.awaitAOF(nil, func() bool {
		return a.Lag() > persist.MaxAOFLag || a.Overdue() && !c.n.repl.IsReplica() // a replica's primary has those writes
	})
	return again
}

// Written implements server.WriteLog.
func (c *groupCommit) Written() (total int64, failure resp.Error) {
	if c.n.aof.Failed() != nil {
		failure = resp.ErrUnwritten
	}
	return c.n.aof.Written(), failure
}

// awaitAOF applies backpressure. It blocks while a working AOF is behind, or until done is closed.
func (n *node) awaitAOF(done <-chan struct{}, behind func() bool) {
	blocked := func() bool { return behind() && n.aof.Failed() == nil && !n.stopping() }
	for blocked() {
		wrote, changed := n.aofWrote.Next(), n.changed.Next()
		if !blocked() {
			return
		}
		n.aof.Expedite()
		select {
		case <-wrote:
		case <-changed:
		case <-done:
			return
		case <-n.quit:
			return
		}
	}
}
