package transfer

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/store/slot"
)

// This file reads and writes the export log. protocol.Exports decides what it holds.

// exportLogInterval is how often a non-empty export log is compared with the data files.
const exportLogInterval = 200 * time.Millisecond

// exportLogFormat is the version of exportRecord; docs/internals/formats.md specifies it.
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
	e.exports.ChangedAt = time.Now()
	e.mu.Unlock()
	e.refresh()
}

// pin keeps slots in the export log until unpin is called. They are on disk if the error is nil.
func (e *Engine) pin(slots slot.Set) (unpin func(), _ error) {
	e.mu.Lock()
	e.exports.Pin(&slots)
	e.mu.Unlock()
	defer wake(e.log.wake)
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.exports.Unpin(&slots, time.Now())
	}, e.writeExports()
}

// logOutgoing adds the outgoing slots to the export log in the background. A replica calls it for each record, because a primary
// that cannot log in to the replica does not announce its exports.
func (e *Engine) logOutgoing() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.exports.Observe(&e.Ledger.Transit().Outgoing)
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
	next, observed := e.exports.Plan(&e.table, e.inputLocked(), l.slots, asOf)
	e.mu.Unlock()
	if next != l.slots || l.exists && next.Empty() {
		if err := e.Files.WriteExports(encodeExports(e.cluster.View().Shard, &next)); err != nil {
			return fmt.Errorf("cannot write the export log: %w", err)
		}
		l.slots, l.exists = next, !next.Empty()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.exports.Written(&observed)
	return nil
}

// runExportLog keeps the log current. It polls while the log exists, because saves and replication do not signal their progress.
func (e *Engine) runExportLog() {
	for failing := false; e.lifetime.Err() == nil; {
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
		case <-e.lifetime.Done():
		case <-e.log.wake:
		case <-poll:
		}
	}
}

// yieldToPrimary drops the logged slots of a replica that has caught up: its primary's stream has decided about their keys.
func (e *Engine) yieldToPrimary() {
	v := e.cluster.View()
	offset, following := e.Shard.Position()
	e.mu.Lock()
	e.exports.Follow(v, offset, following, time.Now())
	logged := e.table.Logged()
	e.mu.Unlock()
	if !logged.Empty() && protocol.CaughtUp(v, offset, following) {
		e.dropLogged()
		e.refresh()
	}
}

func (e *Engine) dropLogged() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.table.DropLogged()
	e.exports.ChangedAt = time.Now()
}
