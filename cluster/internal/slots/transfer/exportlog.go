package transfer

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// The export log tells a restarted node which keys in its data files it may have given away. A slot enters the log before its
// handoff is proposed, and leaves it once the data files are newer than the end of the migration. At startup the node treats the
// logged slots as outgoing, so the cleaner fences and then deletes the keys of those that its shard no longer owns.

// exportLogInterval is how often a non-empty export log is compared with the data files.
const exportLogInterval = 200 * time.Millisecond

// exportLogFormat is the version of exportRecord; docs/formats.md specifies it.
const exportLogFormat = 1

type exportRecord struct {
	Format int      `json:"format"`
	Shard  string   `json:"shard"`
	Slots  []string `json:"slots"`
}

// encodeExports returns nil for an empty log.
func encodeExports(shard bus.ShardID, slots *slot.Set) []byte {
	if slots.Empty() {
		return nil
	}
	r := exportRecord{Format: exportLogFormat, Shard: shard.String()}
	for _, span := range slots.Ranges() {
		r.Slots = append(r.Slots, span.String())
	}
	text, _ := json.Marshal(r) // cannot fail for these field types
	return append(text, '\n')
}

// decodeExports returns no slots for the log of another shard.
func decodeExports(shard bus.ShardID, text []byte) (slots slot.Set, _ error) {
	var r exportRecord
	if err := json.Unmarshal(text, &r); err != nil {
		return slots, err
	}
	if r.Format != exportLogFormat {
		return slots, fmt.Errorf("unknown format %d", r.Format)
	}
	if r.Shard != shard.String() {
		return slots, nil
	}
	for _, word := range r.Slots {
		span, ok := slot.ParseRange(word)
		if !ok {
			return slot.Set{}, fmt.Errorf("invalid slots %.50q", word)
		}
		slots.AddRange(span)
	}
	return slots, nil
}

// exportLog is the state of the file.
type exportLog struct {
	wake chan struct{} // capacity 1

	mu     sync.Mutex // held while the file is written; taken before Engine.mu
	slots  slot.Set
	exists bool
}

// exports are the reasons for which slots must be in the export log.
type exports struct {
	pinned    map[*slot.Set]struct{} // a job on this node or on its primary is about to freeze them
	seen      slot.Set               // they were outgoing since the log was last written
	changedAt time.Time              // the last change of these sets or of the slots in transit
}

// next returns what the log must hold, if it holds logged now and the data files have all changes before filesAsOf. unresolved are
// the outgoing slots and those that the log named at startup. It drops the idle slots in owned: if they are reassigned by force
// while the node is down, its files have the only copy of their keys.
func (x *exports) next(logged, unresolved, owned slot.Set, filesAsOf time.Time) slot.Set {
	active := unresolved
	for slots := range x.pinned {
		active.Union(slots)
	}
	if active.Empty() && filesAsOf.After(x.changedAt) {
		return slot.Set{}
	}
	logged.Union(&x.seen)
	logged.Subtract(&owned)
	active.Union(&logged)
	return active
}

// loadExports reads the log. An unreadable log counts as empty, which keeps all keys.
func (e *Engine) loadExports() {
	text, err := e.Files.ReadExports()
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var slots slot.Set
	if err == nil {
		slots, err = decodeExports(e.cluster.View().Shard, text)
	}
	if err != nil {
		e.Listen(Event{Kind: ExportLogFailed, Err: err})
	}
	e.log.slots, e.log.exists = slots, true
	e.mu.Lock()
	e.table.SetLogged(slots)
	e.exports.changedAt = time.Now()
	e.mu.Unlock()
	e.refresh()
}

// pin keeps slots in the export log until unpin is called. They are on disk if the error is nil.
func (e *Engine) pin(slots slot.Set) (unpin func(), _ error) {
	e.mu.Lock()
	e.exports.pinned[&slots] = struct{}{}
	e.mu.Unlock()
	defer wake(e.log.wake)
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.exports.pinned, &slots)
		e.exports.changedAt = time.Now()
	}, e.writeExports()
}

// logOutgoing adds the outgoing slots to the export log in the background. A replica calls it for each record, because a primary
// of release 0.2.0, or one that cannot log in to the replica, does not announce its exports.
func (e *Engine) logOutgoing() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.exports.seen.Union(&e.Ledger.Transit().Outgoing)
	wake(e.log.wake)
}

func (e *Engine) writeExports() error {
	l := &e.log
	l.mu.Lock()
	defer l.mu.Unlock()
	asOf := time.Now()
	if e.Files.Exist() {
		asOf = e.Files.AsOf()
	}
	e.mu.Lock()
	in, seen, unresolved := e.inputLocked(), e.exports.seen, e.table.Logged()
	unresolved.Union(&in.Transit.Outgoing)
	var owned slot.Set
	if in.Leads() { // a replica's view can lag
		for s := range l.slots.All {
			if in.View.MyShardOwns(s) {
				owned.Add(s)
			}
		}
	}
	next := e.exports.next(l.slots, unresolved, owned, asOf)
	e.mu.Unlock()
	if next != l.slots || l.exists && next.Empty() {
		if err := e.Files.WriteExports(encodeExports(e.cluster.View().Shard, &next)); err != nil {
			return fmt.Errorf("cannot write the export log: %w", err)
		}
		l.slots, l.exists = next, !next.Empty()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.exports.seen.Subtract(&seen)
	return nil
}

// runExportLog keeps the log current. It polls while the log exists, because saves and replication do not signal their progress.
func (e *Engine) runExportLog() {
	for failing := false; e.life.Err() == nil; {
		e.yieldToPrimary()
		err := e.writeExports()
		if err != nil && !failing {
			e.Listen(Event{Kind: ExportLogFailed, Err: err})
		}
		failing = err != nil
		var poll <-chan time.Time
		e.log.mu.Lock()
		if e.log.exists || failing {
			poll = time.After(exportLogInterval)
		}
		e.log.mu.Unlock()
		select {
		case <-e.life.Done():
		case <-e.log.wake:
		case <-poll:
		}
	}
}

// yieldToPrimary drops the logged slots of a replica that has caught up: its primary's stream has decided about their keys.
func (e *Engine) yieldToPrimary() {
	e.mu.Lock()
	logged := e.table.Logged()
	e.mu.Unlock()
	v := e.cluster.View()
	if logged.Empty() || v.Role != topology.RoleReplica || v.Primary < 0 {
		return
	}
	if offset, following := e.Shard.Position(); following && offset >= v.Nodes[v.Primary].Offset {
		e.dropLogged()
		e.refresh()
	}
}

func (e *Engine) dropLogged() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.table.DropLogged()
	e.exports.changedAt = time.Now()
}
