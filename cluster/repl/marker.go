package repl

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
)

// AppendMarker appends a marker, which identifies the primary of the writes that follow, and returns the new offset.
// Elections compare copies by marker and offset, so from then on every write advances the offset, even without
// replicas. REQUIRES: Quiesce; the node is a primary.
func (e *Engine) AppendMarker(name string) int64 {
	e.ensureBacklog()
	defer e.Stream.Signal()
	return e.commits.Mark(func() int64 {
		return e.Stream.AppendMarker(resp.AppendCommand(nil, rdb.MarkerCommand(name)...), journal.Marker(name))
	})
}

// DiscardPosition stops the node from reporting, saving or resuming the position of its data. Call it before deleting that data.
func (e *Engine) DiscardPosition() { e.asReplica.discardPosition() }

func (e *replicaSide) discardPosition() {
	e.abandonHistory()
	if e.deps.ClusterMode {
		e.Stream.SetMarker(journal.Discarded)
	}
}

// abandonHistory makes the next sync a full one. The data keeps its rank in elections.
func (e *replicaSide) abandonHistory() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.data.abandonHistory()
}

// parseMarker reads a marker from a file or from the primary. A standalone node keeps none, because it never appends its own.
func (e *env) parseMarker(text string) journal.Marker {
	if !e.deps.ClusterMode {
		return ""
	}
	return journal.ParseMarker(text)
}

// takesMarker reports whether a command of the stream is a marker that applies to this node's data.
func (l *link) takesMarker(args [][]byte) bool {
	return rdb.MarkerOf(args) != nil && l.e.deps.ClusterMode && !l.inMulti && l.e.data.get().diverged == nil
}

// relayMarker appends the units that were applied before a marker, and then its command. REQUIRES: BeginApply.
func (l *link) relayMarker(before, command []byte, args [][]byte) {
	if len(before) > 0 {
		l.append(before)
	}
	l.batchStart = l.e.Stream.AppendMarker(command, l.e.parseMarker(string(rdb.MarkerOf(args))))
}

// reopenMarker removes the limit that journal.Marker.ClosedAt has put on the offset that counts in elections. Call it
// once a primary has confirmed that this node's data is a prefix of its own. A diverged replica keeps the limit.
func (e *replicaSide) reopenMarker() {
	if _, _, m := e.Stream.Position(); e.data.get().diverged == nil {
		e.Stream.SetMarker(journal.Marker(m.Name()))
	}
}
