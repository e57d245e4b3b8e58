package rdb

import (
	"slices"

	"github.com/sextantdb/sextant/store/value"
)

// The parts of a stream that Redis 8.6 and 8.8 added: idempotent producers and released entries.

// streamType returns the oldest type that holds all of a stream's state.
func streamType(s *value.StreamLog) byte {
	if s.Dedup() != nil || slices.ContainsFunc(s.Groups(), func(g *value.StreamGroup) bool { return g.Released() > 0 }) {
		return TypeStreamListpacks5
	}
	return TypeStreamListpacks2
}

// dedup writes the deduplication state. The format cannot say "none", so nil becomes the built-in window without any use.
func (e *Encoder) dedup(d *value.StreamDedup) {
	if d == nil {
		d = value.NewStream().EditDedup(value.UsualLimits().StreamDedup)
	}
	e.Len(uint64(d.Window().Seconds))
	e.Len(uint64(d.Window().Messages))
	producers, _ := d.Tracked(0)
	e.Len(uint64(producers))
	d.Each(func(name string, records int) {
		e.String([]byte(name))
		e.Len(uint64(records))
	}, func(message string, entry value.StreamID) {
		e.String([]byte(message))
		e.streamID(entry)
	})
	e.Len(d.Added)
	e.Len(d.Duplicates)
}

// dedup reads the deduplication state. Redis writes it for every stream; one that never used it gets none.
func (f *fields) dedup(s *value.StreamLog) {
	from := f.d.Offset()
	w := value.StreamDedupWindow{Seconds: int64(f.len()), Messages: int64(f.len())}
	if w.Seconds < 1 || w.Seconds > value.StreamDedupMaxSeconds || w.Messages < 1 || w.Messages > value.StreamDedupMaxMessages {
		_ = f.corrupt(from, "a stream's IDMP duration or size is out of range")
		return
	}
	for n := f.len(); n > 0 && f.err == nil; n-- {
		producer := slices.Clone(f.string())
		for k := f.len(); k > 0 && f.err == nil; k-- {
			message := slices.Clone(f.string())
			s.EditDedup(w).Record(producer, message, f.id())
		}
	}
	added, duplicates := f.len(), f.len()
	if s.Dedup() != nil || added > 0 || w != value.UsualLimits().StreamDedup {
		d := s.EditDedup(w)
		d.Added, d.Duplicates = added, duplicates
	}
}

// released reads a group's released entries in redelivery order, and returns their number.
func (f *fields) released(g *value.StreamGroup) (count int) {
	for n := f.len(); n > 0 && f.err == nil; n-- {
		from := f.d.Offset()
		p, pending := g.Get(f.rawID())
		if !pending || p.Owner != value.StreamNoOwner {
			_ = f.corrupt(from, "a released stream entry is not pending, or has a consumer")
			break
		}
		g.Release(p.ID, p.Count)
		count++
	}
	return count
}
