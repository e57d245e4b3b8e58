package server

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Input is a socket outside the loops whose input makes replies due, such as that of a replica. It has a goroutine that reads it. While
// a single loop serves all clients and is seldom idle, that loop reads it instead, which saves a thread wakeup for each acknowledgement.
// The goroutine takes over again when a round stalls, so a blocked loop delays the input by at most twice stallNs.
type Input interface {
	// Control calls f with the descriptor, unless it is closed.
	Control(f func(fd uintptr)) error
	// Mute sets whether the goroutine sleeps through input.
	Mute(on bool)
	// Poll reads and handles what has arrived, and reports whether more may follow. It must not block.
	Poll() bool
}

// sharedInputs is the inputs of a server, and who reads them.
type sharedInputs struct {
	mu     sync.Mutex
	lastID int32                         // guarded by mu
	list   atomic.Pointer[[]sharedInput] // replaced under mu
	reader atomic.Pointer[Loop]          // nil while the goroutines read; written under mu
}

type sharedInput struct {
	Input
	id int32 // above 0
}

// ShareInput lets a loop read in until stop is called.
func (s *Server) ShareInput(in Input) (stop func()) {
	all := &s.inputs
	all.mu.Lock()
	defer all.mu.Unlock()
	all.lastID++
	added := sharedInput{in, all.lastID}
	all.replaceLocked(append(slices.Clone(all.load()), added))
	return func() { all.remove(added.id) }
}

func (all *sharedInputs) load() []sharedInput {
	if list := all.list.Load(); list != nil {
		return *list
	}
	return nil
}

func (all *sharedInputs) remove(id int32) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.replaceLocked(slices.DeleteFunc(slices.Clone(all.load()), func(in sharedInput) bool { return in.id == id }))
}

// replaceLocked changes the list. The goroutines read until the next tick.
func (all *sharedInputs) replaceLocked(list []sharedInput) {
	all.giveBackLocked()
	all.list.Store(&list)
}

// giveBack makes the goroutines read, if l does. Any goroutine.
func (all *sharedInputs) giveBack(l *Loop) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.reader.Load() == l {
		all.giveBackLocked()
	}
}

func (all *sharedInputs) giveBackLocked() {
	if l := all.reader.Swap(nil); l != nil {
		for _, in := range all.load() {
			l.poll.unwatchInput(in)
			in.Mute(false)
		}
	}
}

// reviewInputs decides at a tick whether l reads the inputs.
func (l *Loop) reviewInputs() {
	all := &l.srv.inputs
	wanted := len(all.load()) > 0 && l.servesAlone() && l.poll.keepsThread() && !l.stopping
	if wanted == l.readsInputs() {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.giveBackLocked()
	if wanted {
		all.reader.Store(l)
		for _, in := range all.load() {
			in.Mute(l.poll.watchInput(in))
		}
	}
}

func (l *Loop) readsInputs() bool { return l.srv.inputs.reader.Load() == l }

// servesAlone reports whether no other loop has recently served a client.
func (l *Loop) servesAlone() bool {
	return l.share.rank == 0 && l.srv.ActiveLoops() == 1
}

// pollInput reads one input. The end of this round sends the replies that have become due on l.
func (l *Loop) pollInput(id int32) {
	s := l.srv
	for _, in := range s.inputs.load() {
		if in.id != id {
			continue
		}
		s.senders.Add(1)
		more := in.Poll()
		s.senders.Add(-1)
		if !more {
			s.inputs.remove(id)
		}
		if l.repliesDue.Swap(false) {
			l.mailbox.Lock()
			l.mailPending = l.mailPending || l.mailbox.replies > 0
			l.mailbox.Unlock()
		}
		for _, other := range s.loops {
			if other.repliesDue.Load() && other.repliesDue.Swap(false) {
				other.poll.wake()
			}
		}
	}
}
