package repl

import "github.com/sextantdb/sextant/store"

// GoodReplicas is how many replicas are current, have not diverged and lag at most min-replicas-max-lag.
func (e *Engine) GoodReplicas() int {
	o := e.opts.Load()
	if o.MinReplicas == 0 || o.MinReplicasMaxLag == 0 {
		return 0
	}
	e.asPrimary.mu.Lock()
	defer e.asPrimary.mu.Unlock()
	return e.asPrimary.goodLocked(o)
}

// Primary is whom we follow, "" when nobody.
func (e *Engine) Primary() (host string, port int) {
	if l := e.asReplica.currentLink(); l != nil {
		return l.host, l.port
	}
	return "", 0
}

// Exclusive makes Deps.Exclusive of a store.
func Exclusive(s *store.Store, now func() int64) func(f func()) {
	return func(f func()) {
		var t store.Txn
		t.BeginAll(s, now())
		defer t.End()
		f()
	}
}

// InSync describes the members of the Requirement with that token, with one bit for each: those that have every
// committed write, and those that have delayed a commit for AckTimeout. Call it
// several times per AckTimeout.
func (e *Engine) InSync() (token uint64, caught, late uint64) {
	r := e.commits.Report()
	return r.Token, r.Caught, r.Late
}
