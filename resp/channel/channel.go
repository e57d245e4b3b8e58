// Package channel is who listens to what: the registries of channels, patterns and shard
// channels, and the delivery of a message to those who subscribed. Dispatch gives each client a
// Subscriber and owns the Registry, the pub/sub family and the node's fan-out use both. It must
// not know commands, sessions, sockets or the cluster: a listener is a Receiver.
//
// # Cost
//
// Publishing to a channel that nobody listens to is two atomic loads while there are no
// subscriptions at all, and one lookup under a stripe's lock otherwise. A message is encoded once
// for each protocol that some receiver speaks, however many receivers there are.
//
// # Order
//
// All receivers of a channel get its messages in the same order, because the channel's stripe is
// locked while a message is handed out; patterns are served under the same lock. Messages of
// different channels have no order between each other unless one goroutine published them.
//
// # Concurrency
//
// Registry may be used from any goroutine. A Subscriber belongs to its client's goroutine, but
// for the methods marked "any goroutine". Locks, in the order they are taken: a stripe, then the
// patterns' lock, then whatever Receiver.Push takes (a client's push queue). Whoever holds
// stripes of the store may publish; nobody who holds a lock of this package takes one of those.
package channel

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/store/slot"
)

// Kind says what a subscription is to.
type Kind uint8

const (
	// Channel: messages of PUBLISH to this name.
	Channel Kind = iota
	// Shard: messages of SPUBLISH to this name. In a cluster it lives in the name's slot.
	Shard
	// Pattern: messages of PUBLISH to names that the pattern matches.
	Pattern

	numKinds
)

// Receiver is the client behind a Subscriber.
type Receiver interface {
	// Push gives the client a message. from is what the publisher said about itself. It must not
	// block, call back into this package, or use m after it returns; the bytes of m.Form it may
	// keep and must not change.
	Push(from any, m *Message)
}

// Watcher is told, under a lock that must not be waited for, when a name gets its first
// subscriber and when it loses its last. Only channels and patterns are told, not shard channels.
type Watcher interface {
	Appeared(k Kind, name string)
	Vanished(k Kind, name string)
}

// Registry is all subscriptions of a node.
type Registry struct {
	// Immutable after New.
	seed    maphash.Seed
	watcher Watcher            // may be nil
	changed func(Kind, string) // see OnChange

	channels [2]table // Channel and Shard
	patterns patterns
	names    [numKinds]atomic.Int64 // names that have subscribers
	clients  atomic.Int64           // subscribers that have subscriptions
	bytes    atomic.Int64           // memory of the subscriptions
}

// stripes is the number of locks over the channels of one kind.
const stripes = 64

type table [stripes]stripe

type stripe struct {
	mu    sync.Mutex
	names slot.KeySet[*members] // guarded by mu
	_     [64]byte              // keep neighbours' locks off this one's cache line
}

type patterns struct {
	mu    sync.RWMutex // guards both
	index patternNode
	find  slot.KeySet[*pattern]
}

// members are the subscribers of one name. Guarded by the lock of the name's stripe, or of the
// patterns.
type members struct {
	name   string
	first  membership     // most names have one subscriber; first.sub is nil if it has left
	others *[]*membership // nil if there are none
}

// Key implements slot.Keyed.
func (e *members) Key() (int, string) { return 0, e.name }

func (e *members) rest() []*membership {
	if e.others == nil {
		return nil
	}
	return *e.others
}

func (e *members) count() int {
	if e.first.sub == nil {
		return len(e.rest())
	}
	return len(e.rest()) + 1
}

func (e *members) each(f func(*Subscriber)) {
	if e.first.sub != nil {
		f(e.first.sub)
	}
	for _, m := range e.rest() {
		f(m.sub)
	}
}

// membership is one subscription: of.first, or element at of of.others.
type membership struct {
	sub *Subscriber // guarded as members are
	of  *members    // immutable while sub is set
	at  int         // guarded as members are
}

// Key implements slot.Keyed.
func (m *membership) Key() (int, string) { return m.of.Key() }

// SubscriptionBytes is what the registry counts for a subscription whose name has the given length.
func SubscriptionBytes(k Kind, length int) int64 {
	const (
		anyKind = 40 // the session counts the rest
		indexed = 64 // a pattern's links and its node in the index
	)
	if k == Pattern {
		length += indexed
	}
	return int64(anyKind + length)
}

// New makes an empty registry. w may be nil.
func New(w Watcher) *Registry {
	r := &Registry{seed: maphash.MakeSeed(), watcher: w, changed: func(Kind, string) {}}
	return r
}

func (r *Registry) stripe(k Kind, name []byte) *stripe {
	return &r.channels[k][maphash.Bytes(r.seed, name)%stripes]
}

// Publish gives a message to the subscribers of channel and of the patterns it matches, and
// returns how many they are. It keeps neither slice.
func (r *Registry) Publish(from any, channel, payload []byte) int {
	return r.PublishTo(Everyone, from, channel, payload)
}

// PublishTo is Publish for a message that only some receivers pass on. The result counts all of them.
func (r *Registry) PublishTo(to Audience, from any, channel, payload []byte) int {
	if r.names[Channel].Load() == 0 && r.names[Pattern].Load() == 0 {
		return 0
	}
	st := r.stripe(Channel, channel)
	st.mu.Lock()
	defer st.mu.Unlock()
	n := st.deliver(to, from, "message", channel, payload)
	if r.names[Pattern].Load() > 0 {
		n += r.patterns.deliver(to, from, channel, payload)
	}
	return n
}

// PublishShard is Publish for a shard channel.
func (r *Registry) PublishShard(from any, channel, payload []byte) int {
	if r.names[Shard].Load() == 0 {
		return 0
	}
	st := r.stripe(Shard, channel)
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.deliver(Everyone, from, "smessage", channel, payload)
}

// deliver REQUIRES: mu.
func (st *stripe) deliver(to Audience, from any, kind string, channel, payload []byte) int {
	e := st.names.GetBytes(0, channel)
	if e == nil {
		return 0
	}
	m := &Message{Audience: to, kind: kind, channel: channel, payload: payload}
	return e.push(from, m)
}

func (e *members) push(from any, m *Message) int {
	if e.count() > 1 {
		m.topic = uintptr(unsafe.Pointer(e))
	}
	e.each(func(s *Subscriber) { s.to.Push(from, m) })
	return e.count()
}

func (p *patterns) deliver(to Audience, from any, channel, payload []byte) (n int) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	p.index.candidates(channel, func(e *pattern) {
		if glob.Match(e.name, channel) {
			n += e.push(from, &Message{Audience: to, kind: "pmessage", pattern: e.name, patterned: true, channel: channel, payload: payload})
		}
	})
	return n
}

// Names returns how many names of a kind have subscribers.
func (r *Registry) Names(k Kind) int64 { return r.names[k].Load() }

// Clients returns how many subscribers have subscriptions.
func (r *Registry) Clients() int64 { return r.clients.Load() }

// Bytes is the memory of all subscriptions, the names' included.
func (r *Registry) Bytes() int64 { return r.bytes.Load() }

// Subscribers returns how many subscribe to the name itself, patterns left out.
func (r *Registry) Subscribers(k Kind, name []byte) int {
	if k == Pattern {
		return r.patterns.subscribers(name)
	}
	st := r.stripe(k, name)
	st.mu.Lock()
	defer st.mu.Unlock()
	if e := st.names.GetBytes(0, name); e != nil {
		return e.count()
	}
	return 0
}

// Matching returns the channels of a kind that have subscribers and match pattern (nil: all),
// sorted.
func (r *Registry) Matching(k Kind, pattern []byte) []string {
	names := []string{}
	for i := range r.channels[k] {
		st := &r.channels[k][i]
		st.mu.Lock()
		for e := range st.names.All() {
			if pattern == nil || glob.Match(pattern, e.name) {
				names = append(names, e.name)
			}
		}
		st.mu.Unlock()
	}
	slices.Sort(names)
	return names
}

// Patterns returns the patterns that have subscribers, in no order.
func (r *Registry) Patterns() (names []string) {
	r.patterns.mu.RLock()
	defer r.patterns.mu.RUnlock()
	for e := range r.patterns.find.All() {
		names = append(names, e.name)
	}
	return names
}

// EachSubscriber calls f for those who subscribe to a name at this moment, with the name's lock
// held: f must not call back into this package.
func (r *Registry) EachSubscriber(k Kind, name string, f func(*Subscriber)) {
	st := r.stripe(k, []byte(name))
	st.mu.Lock()
	defer st.mu.Unlock()
	if e := st.names.Get(0, name); e != nil {
		e.each(f)
	}
}

// add makes s a subscriber of a name.
func (r *Registry) add(k Kind, name string, s *Subscriber) *membership {
	defer r.changed(k, name)
	if k == Pattern {
		p := &r.patterns
		p.mu.Lock()
		defer p.mu.Unlock()
		e := p.find.Get(0, name)
		if e == nil {
			e = &pattern{members: members{name: name}}
			p.find.Add(e)
			p.index.insert(e)
			r.appeared(k, name)
		}
		return e.join(s)
	}
	st := r.stripe(k, []byte(name))
	st.mu.Lock()
	defer st.mu.Unlock()
	e := st.names.Get(0, name)
	if e == nil {
		e = &members{name: name}
		st.names.Add(e)
		r.appeared(k, name)
	}
	return e.join(s)
}

func (e *members) join(s *Subscriber) *membership {
	if e.first.sub == nil {
		e.first = membership{sub: s, of: e}
		return &e.first
	}
	if e.others == nil {
		e.others = new([]*membership)
	}
	m := &membership{sub: s, of: e, at: len(*e.others)}
	*e.others = append(*e.others, m)
	return m
}

// remove undoes add. Another subscriber may reuse m as soon as it returns.
func (r *Registry) remove(k Kind, m *membership) {
	name := m.of.name
	defer r.changed(k, name)
	if k == Pattern {
		p := &r.patterns
		p.mu.Lock()
		defer p.mu.Unlock()
		if m.leave() {
			e := p.find.Get(0, name)
			p.index.remove(e)
			p.find.Delete(e)
			r.vanished(k, name)
		}
		return
	}
	st := r.stripe(k, []byte(name))
	st.mu.Lock()
	defer st.mu.Unlock()
	if m.leave() {
		st.names.Delete(m.of)
		r.vanished(k, name)
	}
}

// leave reports whether m was the last subscription to its name.
func (m *membership) leave() bool {
	e := m.of
	if m.sub = nil; m != &e.first {
		list, last := *e.others, len(*e.others)-1
		list[m.at] = list[last]
		list[m.at].at = m.at
		list[last] = nil
		if *e.others = list[:last]; last == 0 {
			e.others = nil
		}
	}
	return e.count() == 0
}

func (r *Registry) appeared(k Kind, name string) {
	r.names[k].Add(1)
	if r.watcher != nil && k != Shard {
		r.watcher.Appeared(k, name)
	}
}

func (r *Registry) vanished(k Kind, name string) {
	r.names[k].Add(-1)
	if r.watcher != nil && k != Shard {
		r.watcher.Vanished(k, name)
	}
}
