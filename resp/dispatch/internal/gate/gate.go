// Package gate holds the states of a node that keep some commands out, in one atomic word. The request path, scripts and
// housekeeping read the same word, so they agree on what the node accepts. The package knows no commands or clients.
package gate

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
)

// Set is a bit mask of gates, with LevelBits, ViewBits and RoleVersionBits. A gate whose bit is set is closed, and restricts commands.
type Set uint32

// resp/dispatch/admit.go exports and describes all gates except Standby.
const (
	Loading Set = 1 << iota
	Stale
	ReadOnly
	Disk
	Replicas
	Memory
	Protected
	Pause
	Busy
	BackgroundLoad
	Redirect
	Moving
	Fresh
	Import
	Promoting
	// Standby makes the whole cluster read-only. Writes are refused, and keys neither expire nor are evicted.
	Standby

	// Loads are the gates of which one is closed during a load.
	Loads = Loading | BackgroundLoad
)

// LevelBits say how far the cluster's feature level is below the latest, so that they are zero unless a member is older.
const (
	levelShift     = 17
	LevelBits  Set = 0x1f << levelShift
)

// Level returns the cluster's feature level.
func (s Set) Level() feature.Level {
	return feature.Latest - feature.Level(s&LevelBits>>levelShift)
}

// A Set also carries the clients' store.View and the version of the node's role, so that both change with the gates.
const (
	ViewShift            = 22
	RoleVersionShift     = 24
	ViewBits         Set = 3 << ViewShift
	RoleVersionBits  Set = 0xff << RoleVersionShift
)

// Word is the current Set of a node, with the errors of the gates whose text varies. The dispatcher owns it, and any goroutine may
// use it. A text is stored before its gate closes and is never cleared, because a request may have read the gate earlier.
type Word struct {
	closed   atomic.Uint32
	misconf  atomic.Pointer[resp.Error] // of Disk
	redirect atomic.Pointer[resp.Error] // of Redirect
}

// Closed returns the closed gates.
func (w *Word) Closed() Set { return Set(w.closed.Load()) }

// Set closes (on) or opens gates.
func (w *Word) Set(g Set, on bool) {
	if on {
		w.closed.Or(uint32(g))
	} else {
		w.closed.And(^uint32(g))
	}
}

// Replace gives the gates in mask the values in closed, in one atomic step.
func (w *Word) Replace(mask, closed Set) {
	for old := w.Closed(); !w.closed.CompareAndSwap(uint32(old), uint32(old&^mask|closed)); {
		old = w.Closed()
	}
}

// SetLevel stores the cluster's feature level.
func (w *Word) SetLevel(l feature.Level) {
	w.Replace(LevelBits, Set(feature.Latest-min(l, feature.Latest))<<levelShift)
}

// View returns how ordinary clients see expired keys.
func (w *Word) View() store.View { return store.View(w.Closed() & ViewBits >> ViewShift) }

// SetMisconf stores the error of Disk.
func (w *Word) SetMisconf(err resp.Error) { w.misconf.Store(&err) }

// Misconf returns the error of Disk. REQUIRES: that gate has been closed.
func (w *Word) Misconf() resp.Error { return *w.misconf.Load() }

// SetPrimary stores the address that Redirect sends clients to.
func (w *Word) SetPrimary(addr string) { w.redirect.Store(new(resp.ErrRedirect(addr))) }

// Redirection returns the error of Redirect. REQUIRES: that gate has been closed.
func (w *Word) Redirection() resp.Error { return *w.redirect.Load() }

// RefuseWrite returns the error for a write while the given gates are closed, or "".
func (w *Word) RefuseWrite(closed Set) resp.Error {
	switch {
	case closed&Standby != 0:
		return resp.ErrStandby
	case closed&ReadOnly != 0:
		return resp.ErrReadOnly
	case closed&Disk != 0:
		return w.Misconf()
	case closed&Replicas != 0:
		return resp.ErrNoReplicas
	}
	return ""
}
