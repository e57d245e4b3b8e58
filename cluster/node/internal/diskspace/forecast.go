// Package diskspace predicts whether a node's disk can hold its next AOF rewrite and save, and when that rewrite must start. It does no I/O.
package diskspace

import (
	"fmt"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/store/persist"
)

// Sample is the state of a node's data and files. All sizes are in bytes.
type Sample struct {
	Data     int64 // the memory of the keys, as if no value were compressed
	Free     int64 // on the disk
	Snapshot bool  // a snapshot is being written or loaded, so a temporary file may take space
	Loaded   int64 // the number of keys in the last load

	Saves bool  // the node has save points
	RDB   int64 // 0 if there is no file

	AppendOnly        bool
	AOF               int64 // all of its files
	AOFBase           int64 // AOF after the last rewrite or load
	RewritePercentage int64 // auto-aof-rewrite-percentage
}

const (
	// rewriteLogShare is the allowance for the writes during a rewrite, as a fraction of the new base.
	rewriteLogShare = 4
	// clearShare is the spare space that ends a warning, as a fraction of the need. It keeps the warning from flapping.
	clearShare = 16
)

// Forecast learns the size of a node's snapshots from its files. The zero value is ready, and one goroutine owns it.
type Forecast struct {
	idle    Sample // the last one without a snapshot
	file    int64  // the size of the last snapshot
	data    int64  // Sample.Data when that began
	warning []health.Finding
}

// Observe returns a warning if the disk is too small, and otherwise nil.
func (f *Forecast) Observe(s Sample) []health.Finding {
	if !s.Snapshot {
		f.learn(s)
	}
	snapshot := f.nextSnapshot(s.Data)
	need, room := peak(s, snapshot), float64(s.Free+s.AOF+s.RDB)
	if s.Snapshot {
		room += snapshot // the most that the temporary file can have taken
	}
	switch {
	case need > room:
		f.warning = []health.Finding{{
			Code: "disk-too-small", Severity: health.Warning,
			Summary: fmt.Sprintf("the data files need about %.0f MB during an AOF rewrite or a save, but the disk has room for %.0f MB", need/1e6, room/1e6),
			Advice:  "Grow the disk or lower maxmemory before writes fail. value-compression does not shrink the files.",
		}}
	case !s.Snapshot && room >= need+need/clearShare:
		f.warning = nil
	}
	return f.warning
}

// AOFLimit returns the size at which the AOF must be rewritten: when it has taken half of its room, which leaves the other half to
// the new base and to the writes meanwhile. There is no limit if the new base would not fit.
func (f *Forecast) AOFLimit() int64 {
	s := f.idle
	snapshot, room := int64(f.nextSnapshot(s.Data)), s.Free+s.AOF
	if s.Saves {
		room -= max(snapshot-s.RDB, 0)
	}
	limit := max(room/2, persist.LeastGrown(snapshot))
	if !s.AppendOnly || max(limit, s.AOF)+snapshot > s.Free+s.AOF {
		return persist.NoSpaceLimit
	}
	return limit
}

// learn notices a new snapshot by the size of its file.
func (f *Forecast) learn(s Sample) {
	data := f.idle.Data
	if f.idle == (Sample{}) || s.Loaded != f.idle.Loaded { // the node has just loaded the file
		data = s.Data
	}
	switch {
	case s.AppendOnly && s.AOFBase > 0 && s.AOFBase != f.idle.AOFBase:
		f.file, f.data = min(s.AOFBase, data), data // AOFBase can include a long log
	case s.RDB > 0 && s.RDB != f.idle.RDB:
		f.file, f.data = s.RDB, data
	}
	f.idle = s
}

// nextSnapshot counts the growth since the last snapshot at its size in memory, because new values may compress less in a file.
func (f *Forecast) nextSnapshot(data int64) float64 {
	if data < f.data {
		return float64(f.file) * float64(data) / float64(f.data)
	}
	return float64(f.file + data - f.data)
}

// NewAOFNeeds returns the free space that a node with save points needs to add an AOF to an RDB file of that size.
func NewAOFNeeds(rdb int64) int64 {
	return int64(peak(Sample{Saves: true, AppendOnly: true, RewritePercentage: 100}, float64(rdb))) - rdb
}

// peak returns the space that the files take just before a new snapshot replaces an old one. A node writes one at a time.
func peak(s Sample, snapshot float64) float64 {
	if !s.Saves && !s.AppendOnly {
		return 0
	}
	rdb, aof := float64(s.RDB), float64(s.AOF)
	if s.Saves {
		rdb = max(rdb, snapshot)
	}
	if s.AppendOnly {
		if s.RewritePercentage > 0 {
			aof = max(aof, float64(persist.LeastGrown(int64(snapshot))))
		}
		aof += snapshot / rewriteLogShare
	}
	return rdb + aof + snapshot
}
