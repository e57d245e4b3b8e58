package repl

import (
	"cmp"
	"sync/atomic"

	"github.com/sextantdb/sextant/store/rdb"
)

// replicaData says how the data in memory relates to the journal, to the primary's data and to the files. Only the
// methods of dataState change it, each by replacing the whole value atomically. The values that it points to are
// immutable.
type replicaData struct {
	valid      bool             // a replica's data matches the journal's replication ID and offset, so it may ask for a partial sync
	diverged   *divergence      // nil unless a command of the primary has failed; see diverge.go
	evicted    *divergence      // nil unless this replica has evicted a key by itself; see Engine.NoteEviction
	flushed    bool             // see Engine.Flushed
	reverted   bool             // see Status.Reverted
	awaitsBase bool             // a full sync has replaced the data, and the AOF has no base for it yet
	received   *receivedFile    // see Engine.FileAhead
	ancestor   *rdb.Replication // see Engine.SetAncestor
	loaded     *loadedPosition  // nil if unknown
	resumed    *rdb.Replication // what Engine.Resume was given as a primary; nil once the node follows another
}

// dataState holds a node's replicaData. Any goroutine may use it.
type dataState struct{ current atomic.Pointer[replicaData] }

func (s *dataState) get() replicaData {
	if d := s.current.Load(); d != nil {
		return *d
	}
	return replicaData{}
}

// apply performs a transition atomically, and returns the state before it.
func (s *dataState) apply(transition func(*replicaData)) (before replicaData) {
	for {
		old, next := s.current.Load(), new(replicaData)
		if old != nil {
			*next = *old
		}
		before = *next
		transition(next)
		if s.current.CompareAndSwap(old, next) {
			return before
		}
	}
}

// The transitions of a start.

// loadedAt records the position of data that was loaded from files.
func (s *dataState) loadedAt(p loadedPosition) {
	s.apply(func(d *replicaData) {
		d.loaded = &p
		if p.exact {
			d.resumed = &p.at
		}
	})
}

// skip keeps the loaded position valid across bytes of the journal that change no data.
func (s *dataState) skip(bytes int64) {
	s.apply(func(d *replicaData) {
		if d.loaded != nil {
			d.loaded = new(*d.loaded)
			d.loaded.offset += bytes
		}
	})
}

func (s *dataState) descendsFrom(at *rdb.Replication) {
	s.apply(func(d *replicaData) { d.ancestor = at })
}

// The transitions of a change of role.

// beginFollow returns what Engine.Resume was given as a primary, and forgets it.
func (s *dataState) beginFollow() (resumed *rdb.Replication) {
	return s.apply(func(d *replicaData) { d.resumed = nil }).resumed
}

// matchJournal lets the replica ask for a partial sync.
func (s *dataState) matchJournal() { s.apply(func(d *replicaData) { d.valid = true }) }

// beginPromotion makes the data authoritative, and reports whether it had diverged.
func (s *dataState) beginPromotion() (diverged bool) {
	return s.apply(func(d *replicaData) { d.diverged, d.evicted = nil, nil }).diverged != nil
}

func (s *dataState) endPromotion() {
	s.apply(func(d *replicaData) { d.valid, d.flushed, d.reverted = false, false, false })
}

// The transitions of the stream.

// diverge reports whether this is the first command that has failed.
func (s *dataState) diverge(at divergence) (first bool) {
	return s.get().diverged == nil && s.apply(func(d *replicaData) {
		if d.diverged == nil {
			d.diverged = &at
		}
	}).diverged == nil
}

func (s *dataState) evict(at divergence) {
	s.apply(func(d *replicaData) { d.evicted = cmp.Or(d.evicted, &at) })
}

// breakStream makes the next sync a full one. It keeps the positions from which the data was loaded.
func (s *dataState) breakStream() { s.apply(func(d *replicaData) { d.valid = false }) }

// abandonHistory is breakStream that also forgets where the data came from.
func (s *dataState) abandonHistory() {
	s.apply(func(d *replicaData) { d.valid, d.loaded, d.resumed, d.ancestor = false, nil, nil, nil })
}

// The transitions of a full sync.

func (s *dataState) receiveFile(f receivedFile) { s.apply(func(d *replicaData) { d.received = &f }) }
func (s *dataState) rejectFile()                { s.apply(func(d *replicaData) { d.received = nil }) }
func (s *dataState) flush()                     { s.apply(func(d *replicaData) { d.flushed = true }) }
func (s *dataState) awaitBase(on bool)          { s.apply(func(d *replicaData) { d.awaitsBase = on }) }

// install replaces the data by the primary's.
func (s *dataState) install() {
	s.apply(func(d *replicaData) { *d = replicaData{valid: true, awaitsBase: d.awaitsBase} })
}

// revert records that the node has reloaded its data files, at position p, after a failed full sync had emptied its
// memory.
func (s *dataState) revert(p loadedPosition) {
	s.apply(func(d *replicaData) { d.loaded, d.ancestor, d.reverted, d.flushed = &p, &p.at, true, false })
}
