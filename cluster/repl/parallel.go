package repl

// parallelApplier is an Applier that can spread a backlog over several goroutines.
type parallelApplier interface {
	// ApplyParallel applies complete units from the start of stream and returns their length, which may be 0. They select no
	// database and all belong in the append-only file.
	ApplyParallel(stream []byte, failed func(argv [][]byte, err error)) int
}

// applyParallel applies and appends a prefix of stream, and returns its length. REQUIRES: BeginApply; stream starts a unit.
func (l *link) applyParallel(stream []byte) int {
	a, ok := l.e.deps.Apply.(parallelApplier)
	if !ok {
		return 0
	}
	n := a.ApplyParallel(stream, l.applyFailed)
	if n > 0 {
		l.append(stream[:n])
	}
	return n
}
