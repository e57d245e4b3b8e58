package repl

// After some full syncs, a replica's AOF has no base until a rewrite ends. Under appendfsync always, such a replica could not reply
// to any request as a primary. In strict mode it therefore leaves the in-sync set, and acknowledges nothing until it has the base.

// durable reports whether this node acknowledges only what its AOF has synced.
func (e *env) durable() bool { return e.strict() && e.deps.Strict.Durable() }

// resign takes a new incarnation, which is in no in-sync set. REQUIRES: Deps.Strict.
func (l *link) resign() error {
	err := l.e.deps.Strict.Discard()
	l.resigned.Store(err == nil)
	return err
}

// mustResign reports whether this replica may be in the in-sync set although it lacks the base, as after CONFIG SET appendfsync always.
//
// The link then reconnects, and resigns before its first acknowledgement. The primary thus cannot credit earlier acknowledgements to
// the new incarnation, and a replica whose primary has died stays electable.
func (l *link) mustResign() bool {
	return l.e.data.get().awaitsBase && l.e.durable() && l.fsynced() < 0 && !l.resigned.Load()
}
