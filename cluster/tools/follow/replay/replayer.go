package replay

import (
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/tools/split"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// A Replayer is full at either limit. The second is lower because the replies hold whole values.
const (
	maxWaiting    = 256
	maxValueMoves = 16
)

// Sender queues commands for the primary that has key, and calls handle with their replies once they are sent. The commands for
// one slot run in order.
type Sender func(key Key, handle func(replies []resp.Value), commands ...[]string)

// Replayer orders the steps of a stream for the target.
//
// A Move names no data: the Replayer takes it from the target's copy of the first key, so it never has to read the second key from
// the source. The steps on the second key wait for that reply, while those on other keys proceed.
type Replayer struct {
	Groups *slot.Groups // of the target
	// Blessings says that the target may have blessed keys from this source, so a move must copy that flag.
	Blessings bool

	exceptions *Exceptions
	send       Sender
	waiting    []task       // in stream order
	blocked    map[Key]bool // the keys of waiting
	valueMoves int          // since waiting was last empty
}

type task struct {
	keys  []Key
	ready *bool // if set, the task waits until it is true
	run   func()
}

// NewReplayer returns a Replayer that skips and records the exceptions in x.
func NewReplayer(x *Exceptions, send Sender) *Replayer {
	return &Replayer{exceptions: x, send: send, blocked: map[Key]bool{}}
}

// Full reports whether the caller should send the queued commands and call Resume before it adds more steps.
func (r *Replayer) Full() bool { return len(r.waiting) >= maxWaiting || r.valueMoves >= maxValueMoves }

// Resume queues the steps that waited for replies, and reports whether there were any. REQUIRES: all queued commands have been sent.
func (r *Replayer) Resume() bool {
	tasks := r.waiting
	r.waiting = nil
	if len(tasks) == 0 {
		r.valueMoves = 0
		return false
	}
	clear(r.blocked)
	for _, t := range tasks {
		r.schedule(t)
	}
	return true
}

// After calls run once the earlier steps on key are queued.
func (r *Replayer) After(key Key, run func()) {
	if r.blocked[key] {
		r.schedule(task{keys: []Key{key}, run: run})
	} else {
		run()
	}
}

func (r *Replayer) schedule(t task) {
	if (t.ready == nil || *t.ready) && !slices.ContainsFunc(t.keys, func(k Key) bool { return r.blocked[k] }) {
		t.run()
		return
	}
	r.waiting = append(r.waiting, t)
	for _, key := range t.keys {
		r.blocked[key] = true
	}
}

// Add replays a step of the command that ends at offset.
func (r *Replayer) Add(s Step, offset int64) {
	switch m := s.Move; {
	case m == nil:
		r.After(s.Key, func() { r.apply(s.Key, s.Argv, offset) })
	case m.Both != nil && r.Groups.OfString(s.Key.Name) == r.Groups.OfString(m.To.Name):
		r.schedule(task{keys: []Key{s.Key, m.To}, run: func() { r.moveWithinSlot(s, offset) }})
	case s.Argv == nil:
		r.Add(Step{Key: s.Key}, offset)
		r.Add(Step{Key: m.To}, offset)
	default:
		r.moveAcrossSlots(s, offset)
	}
}

// apply queues argv, unless key is an exception. The key becomes stale if argv is nil, or if the target rejects it.
func (r *Replayer) apply(key Key, argv []string, offset int64) {
	switch {
	case r.exceptions.Skips(key, offset):
	case argv == nil:
		r.exceptions.MarkStale(key)
	default:
		r.send(key, func(replies []resp.Value) {
			if replies[0].Err() != nil { // if the error is about the node and not the command, the copy fails as well
				r.exceptions.MarkStale(key)
			}
		}, argv)
	}
}

// found reports whether all commands succeeded and found their key.
func found(replies []resp.Value) bool {
	return !slices.ContainsFunc(replies, func(v resp.Value) bool { return v.Err() != nil || v.IsNull() })
}

func (r *Replayer) moveWithinSlot(s Step, offset int64) {
	to := s.Move.To
	if r.exceptions.Skips(s.Key, offset) || r.exceptions.Skips(to, offset) {
		r.apply(s.Key, s.Argv, offset)
		r.apply(to, nil, offset)
		return
	}
	r.send(s.Key, func(replies []resp.Value) {
		if !found(replies) {
			r.exceptions.MarkStale(s.Key)
			r.exceptions.MarkStale(to)
		}
		r.inherit(s, offset)
	}, s.Move.Both)
}

// inherit makes the destination of a move stale if the target rejected an earlier command on its origin, in the same batch.
// If the move cannot be split, its effect on the origin may depend on the destination in the same way.
func (r *Replayer) inherit(s Step, offset int64) {
	if s.Argv == nil && r.exceptions.Skips(s.Move.To, offset) {
		r.exceptions.MarkStale(s.Key)
	}
	if r.exceptions.Skips(s.Key, offset) {
		r.exceptions.MarkStale(s.Move.To)
	}
}

// addMember returns the command that adds a member with the time in a reply to SPEXPIRETIME, or nil if that did not find it.
func addMember(key, member string, times resp.Value) []string {
	const permanent = -1
	switch {
	case len(times.Elems) != 1 || times.Elems[0].Int < permanent:
		return nil
	case times.Elems[0].Int == permanent:
		return []string{addExpiring, key, "MEMBERS", "1", member}
	}
	return []string{addExpiring, key, "PXAT", strconv.FormatInt(times.Elems[0].Int, 10), "MEMBERS", "1", member}
}

func (r *Replayer) moveAcrossSlots(s Step, offset int64) {
	m, take := s.Move, [][]string{s.Argv}
	switch m.Push {
	case "":
		take = [][]string{{"DUMP", s.Key.Name}, {"PEXPIRETIME", s.Key.Name}, s.Argv}
		if r.Blessings {
			take = slices.Insert(take, 2, []string{"BLESS", "CHECK", s.Key.Name})
		}
		r.valueMoves++
	case addExpiring:
		take = [][]string{{"SPEXPIRETIME", s.Key.Name, "MEMBERS", "1", s.Argv[2]}, s.Argv}
	}
	var taken bool
	var put []string // stays nil if the data is unknown
	r.After(s.Key, func() {
		taken = r.exceptions.Skips(s.Key, offset)
		if taken {
			return
		}
		r.send(s.Key, func(replies []resp.Value) {
			taken = true
			switch {
			case !found(replies) || r.exceptions.Skips(s.Key, offset):
				r.exceptions.MarkStale(s.Key)
			case m.Push == addExpiring:
				put = addMember(m.To.Name, s.Argv[2], replies[0])
			case m.Push != "":
				put = []string{m.Push, m.To.Name, replies[0].Text()}
			default:
				put = []string{"RESTORE", m.To.Name, strconv.FormatInt(max(replies[1].Int, 0), 10), replies[0].Text(), "REPLACE", "ABSTTL"}
				if len(take) > 3 {
					put = append(put, split.BlessingOption(replies[2]))
				}
			}
		}, take...)
	})
	r.schedule(task{keys: []Key{m.To}, ready: &taken, run: func() { r.apply(m.To, put, offset) }})
}
