package repl

// applyParallel applies and appends a prefix of stream, and returns its length. REQUIRES: BeginApply; stream starts a unit.
func (l *link) applyParallel(stream []byte) int {
	n := l.e.deps.Apply.ApplyParallel(stream, l.onFailure)
	if n > 0 {
		l.append(stream[:n])
	}
	return n
}
