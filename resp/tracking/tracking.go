// Package tracking is client-side caching: which clients may have which keys in their caches, and
// what they are told when a key changes. Dispatch tells it what tracked clients read and what
// anybody changed; the connection family switches it on and off. It must not know commands,
// sessions, the store or sockets: a client is a Receiver, a key is bytes.
//
// # Two ways
//
// A client either has the keys it reads remembered (Remember), and is told about each once, or it
// broadcasts: it names prefixes and is told of every change of a key that begins with one. Changes
// for the second kind are collected by Gather, a whole command or transaction at once, and sent by
// Flush at the end of any event loop's round: a message names all keys of one prefix.
//
// # Order
//
// A read notes its key under the key's stripe of the store before the client gets the reply; a
// change takes the notes under the same stripe (Changed), and tells the clients when it is unlocked (Tell). A push comes behind the replies of commands that have finished, so a
// client never gets the old value behind the message that it is old.
//
// # Bound
//
// The table holds at most SetMax keys and SetMaxBytes of memory. Beyond that, and when Shed is called, it forgets random keys
// and invalidates them as if they had changed. Closed clients are dropped from a key's readers before that list grows.
//
// # Concurrency
//
// Everything may be called from any goroutine. Locks: a stripe, or the prefixes' mutex; under
// either, nothing that takes one of the other. Receivers are called without a stripe.
package tracking

import (
	"bytes"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/internal/compactmap"
	"github.com/sextantdb/sextant/resp/internal/prefixmap"
)

// State is how a client tracks.
type State struct {
	On        bool
	Broadcast bool
	NoLoop    bool  // it is not told of its own changes
	Redirect  int64 // the client that is told in its place; 0: itself
}

// Receiver is a connected client. All methods may be called from any goroutine.
type Receiver interface {
	Tracks() State
	// Subscribed reports whether a RESP2 client can be sent messages.
	Subscribed() bool
	// Broken says that the client it redirects to is gone.
	Broken()
	// Invalidate pushes m, which must not be changed. from is what the caller said.
	Invalidate(from any, m *Message)
}

// Client stands for a Receiver as long as it is connected, and for nobody afterwards.
type Client struct {
	to    atomic.Pointer[Receiver]
	bytes atomic.Int64 // of its prefixes; written under the prefixes' mutex
	keys  atomic.Int64 // in the table

	// Immutable.
	serial uint64
	alone  *Readers // of the keys that only this client has read
}

var clientSerials atomic.Uint64

// prefixBytes is what a prefix costs its client besides its name, here and in its maps.
const prefixBytes = 100

// PrefixBytes is the memory that a client needs to track the prefixes.
func PrefixBytes(names ...string) (n int64) {
	for _, name := range names {
		n += prefixBytes + int64(len(name))
	}
	return n
}

// Bytes is the memory of the client's prefixes.
func (c *Client) Bytes() int64 { return c.bytes.Load() }

// NewClient makes a Client.
func NewClient(to Receiver) *Client {
	c := &Client{serial: clientSerials.Add(1)}
	c.alone = &Readers{all: []*Client{c}}
	c.to.Store(&to)
	return c
}

func (c *Client) receiver() Receiver {
	if p := c.to.Load(); p != nil {
		return *p
	}
	return nil
}

const stripes = 64

// Table is what all tracking clients have read, and the prefixes.
type Table struct {
	// Immutable.
	seed maphash.Seed
	find func(id int64) Receiver // nil: no such client

	clients  atomic.Int64 // that track
	keys     atomic.Int64 // remembered
	weight   atomic.Int64 // the sum of their keyWeight
	items    atomic.Int64 // clients of all keys
	max      atomic.Int64 // keys that may be remembered; 0: any number
	bytes    atomic.Int64 // of the keys and their readers
	maxBytes atomic.Int64 // 0: any amount
	next     atomic.Uint64
	effort   atomic.Int64 // Trims in a row that did not suffice

	stripes [stripes]struct {
		mu   sync.Mutex
		keys compactmap.Map[string, *Readers] // guarded by mu
		_    [64]byte
	}

	prefixes struct {
		sync.Mutex
		byName   prefixmap.Map[*prefix]
		byClient map[*Client][]*prefix
		pending  []*prefix // those with changed keys
		count    atomic.Int64
		dirty    atomic.Bool // some prefix has changed keys
	}
}

type prefix struct {
	name    string
	first   *Client // most prefixes have one client; nil if it has left
	others  map[*Client]struct{}
	changed map[string]*Client // key to who changed it last, nil for nobody
}

// Key implements slot.Keyed.
func (p *prefix) Key() (int, string) { return 0, p.name }

// add reports whether c is a new client of the prefix.
func (p *prefix) add(c *Client) bool {
	switch {
	case p.first == c || has(p.others, c):
		return false
	case p.first == nil:
		p.first = c
	case p.others == nil:
		p.others = map[*Client]struct{}{c: {}}
	default:
		p.others[c] = struct{}{}
	}
	return true
}

// remove reports whether c was the last client of the prefix.
func (p *prefix) remove(c *Client) bool {
	if delete(p.others, c); p.first == c {
		p.first = nil
	}
	return p.first == nil && len(p.others) == 0
}

func (p *prefix) clients(yield func(*Client) bool) {
	if p.first == nil || yield(p.first) {
		maps.Keys(p.others)(yield)
	}
}

// New makes an empty table. find finds a connected client by its id.
func New(find func(id int64) Receiver) *Table {
	t := &Table{seed: maphash.MakeSeed(), find: find}
	t.prefixes.byClient = map[*Client][]*prefix{}
	return t
}

// SetMax bounds the keys remembered (tracking-table-max-keys); 0 is no bound.
func (t *Table) SetMax(n int64) { t.max.Store(n) }

// SetMaxBytes bounds Bytes, but not below the size that Shed leaves; 0 is no bound.
func (t *Table) SetMaxBytes(n int64) {
	if n > 0 {
		n = max(n, minBytes)
	}
	t.maxBytes.Store(n)
}

// Bytes is the memory of the remembered keys. Prefixes count towards their clients.
func (t *Table) Bytes() int64 { return t.bytes.Load() }

// overBound reports whether the table exceeds SetMax or SetMaxBytes.
func (t *Table) overBound() bool {
	keys, bytes := t.max.Load(), t.maxBytes.Load()
	return keys > 0 && t.weight.Load() > keys || bytes > 0 && t.bytes.Load() > bytes
}

// keyWeight is how many keys a name of n bytes counts as, so that the bound also limits memory.
func keyWeight(n int) int64 { return 1 + int64(n/256) }

// Active reports whether anybody tracks. One atomic load.
func (t *Table) Active() bool { return t.clients.Load() > 0 }

// Clients, Keys, Items and Prefixes are tracking_clients and tracking_total_*.
func (t *Table) Clients() int64  { return t.clients.Load() }
func (t *Table) Keys() int64     { return t.keys.Load() }
func (t *Table) Items() int64    { return t.items.Load() }
func (t *Table) Prefixes() int64 { return t.prefixes.count.Load() }

// Enter counts a client that begins to track.
func (t *Table) Enter() { t.clients.Add(1) }

// Exit ends a client's tracking. What was remembered for it stays until its key changes, unless
// it was the last.
func (t *Table) Exit(c *Client) {
	t.prefixes.Lock()
	for _, p := range t.prefixes.byClient[c] {
		if p.remove(c) {
			t.prefixes.byName.Delete(p)
		}
	}
	delete(t.prefixes.byClient, c)
	c.bytes.Store(0)
	t.prefixes.count.Store(int64(t.prefixes.byName.Len()))
	t.prefixes.Unlock()
	if t.clients.Add(-1) == 0 {
		t.forget(func() bool { return t.clients.Load() > 0 }) // what others have read since must stay
	}
}

// Close says that the client is gone for ever.
func (c *Client) Close() { c.to.Store(nil) }

// Join has the client told of every change of a key that begins with name.
func (t *Table) Join(c *Client, name string) {
	t.prefixes.Lock()
	defer t.prefixes.Unlock()
	p := t.prefixes.byName.Get(name)
	if p == nil {
		p = &prefix{name: name}
		t.prefixes.byName.Add(p)
		t.prefixes.count.Add(1)
	}
	if p.add(c) {
		t.prefixes.byClient[c] = append(t.prefixes.byClient[c], p)
		c.bytes.Add(PrefixBytes(name))
	}
}

func has(all map[*Client]struct{}, c *Client) bool { _, ok := all[c]; return ok }

// PrefixesOf lists the client's prefixes, sorted.
func (t *Table) PrefixesOf(c *Client) (names []string) {
	t.prefixes.Lock()
	defer t.prefixes.Unlock()
	for _, p := range t.prefixes.byClient[c] {
		names = append(names, p.name)
	}
	slices.Sort(names)
	return names
}

func (t *Table) stripeOf(key []byte) int { return int(maphash.Bytes(t.seed, key) % stripes) }

// Remember notes that the client has read key.
func (t *Table) Remember(from any, c *Client, key []byte) {
	st := &t.stripes[t.stripeOf(key)]
	st.mu.Lock()
	if r := st.keys.Entries[string(key)]; r == nil {
		name := string(key)
		st.keys.Put(name, c.alone)
		t.keys.Add(1)
		t.weight.Add(keyWeight(len(key)))
		t.bytes.Add(keyBytes(name))
		t.retain(c)
	} else if _, found := r.find(c); !found {
		if grown := t.withReader(r, c); grown != r {
			st.keys.Put(string(key), grown)
		}
	}
	st.mu.Unlock()
	if t.overBound() {
		t.evict(from, 2+len(key)/slotBytes, t.overBound) // at least as much as was added
	}
}

// Changed forgets who may have key, because it has changed, and returns them for Tell; nil when
// there are none. It is called before anybody can read the key again: whoever reads it then is
// remembered anew.
func (t *Table) Changed(key []byte) *Readers {
	i := t.stripeOf(key)
	st := &t.stripes[i]
	st.mu.Lock()
	defer st.mu.Unlock()
	r := st.keys.Entries[string(key)]
	if r != nil {
		t.take(i, string(key), r)
	}
	return r
}

// Tell tells r that key has changed.
func (t *Table) Tell(from any, key []byte, r *Readers, by *Client) { t.tell(from, key, r.all, by) }

// InvalidateIfForgotten sends the client an invalidation of key, unless the table still lists the client as a reader of it.
func (t *Table) InvalidateIfForgotten(from any, c *Client, key []byte) {
	st, found := &t.stripes[t.stripeOf(key)], false
	st.mu.Lock()
	if r := st.keys.Entries[string(key)]; r != nil {
		_, found = r.find(c)
	}
	st.mu.Unlock()
	if !found {
		t.tell(from, key, c.alone.all, nil)
	}
}

// take removes a key. REQUIRES: the stripe's mu.
func (t *Table) take(stripe int, key string, r *Readers) {
	t.stripes[stripe].keys.Delete(key)
	t.uncount(key, r)
}

func (t *Table) uncount(key string, r *Readers) {
	t.keys.Add(-1)
	t.weight.Add(-keyWeight(len(key)))
	t.bytes.Add(-keyBytes(key) - r.bytes())
	for _, c := range r.all {
		t.release(c)
	}
}

func (t *Table) tell(from any, key []byte, all []*Client, by *Client) {
	var m *Message
	for _, c := range all {
		to := c.receiver()
		if to == nil {
			continue
		}
		// A client that broadcasts now does not care for what it read before.
		if s := to.Tracks(); s.On && !s.Broadcast && !(s.NoLoop && c == by) {
			if m == nil {
				m = newMessage([][]byte{key})
			}
			t.send(from, to, s, m)
		}
	}
}

// Relay passes on an invalidation from another node to a client in state s. nil keys mean all keys.
func (t *Table) Relay(from any, to Receiver, s State, keys [][]byte) {
	t.send(from, to, s, newMessage(keys))
}

// send pushes m to the client, or to the one it redirects to.
func (t *Table) send(from any, to Receiver, s State, m *Message) {
	if s.Redirect == 0 {
		to.Invalidate(from, m)
		return
	}
	other := t.find(s.Redirect)
	if other == nil {
		to.Broken()
		to.Invalidate(from, brokenMessage(s.Redirect))
		return
	}
	if other.Subscribed() {
		m = m.redirected()
	}
	other.Invalidate(from, m)
}

// Gather queues the changes of one command or transaction for the broadcasting clients, so that no Flush sends only a part of them.
// Each change is a key and its writer, which is nil if the key expired or was evicted. The keys must still be locked in the store,
// because NOLOOP depends on the order of a key's writers.
func (t *Table) Gather(changes iter.Seq2[[]byte, *Client]) {
	t.prefixes.Lock()
	defer t.prefixes.Unlock()
	for key, by := range changes {
		for p := range t.prefixes.byName.Matching(key) {
			if p.changed == nil {
				p.changed = map[string]*Client{}
				t.prefixes.pending = append(t.prefixes.pending, p)
				t.prefixes.dirty.Store(true)
			}
			p.changed[string(key)] = by
		}
	}
}

// Flush sends what Gather has queued for those who broadcast.
func (t *Table) Flush(from any) {
	if !t.prefixes.dirty.Load() {
		return
	}
	t.prefixes.Lock()
	defer t.prefixes.Unlock()
	t.prefixes.dirty.Store(false)
	slices.SortFunc(t.prefixes.pending, func(a, b *prefix) int { return strings.Compare(a.name, b.name) })
	for _, p := range t.prefixes.pending {
		all := p.keys(nil)
		m := newMessage(all)
		for c := range p.clients {
			to := c.receiver()
			if to == nil {
				continue
			}
			s := to.Tracks()
			if !s.On {
				continue
			}
			if !s.NoLoop {
				t.send(from, to, s, m)
			} else if others := p.keys(c); len(others) > 0 {
				t.send(from, to, s, newMessage(others))
			}
		}
		p.changed = nil
	}
	t.prefixes.pending = nil
}

// keys lists the changed keys but those that c changed last, sorted.
func (p *prefix) keys(c *Client) (keys [][]byte) {
	for key, by := range p.changed {
		if c == nil || by != c {
			keys = append(keys, []byte(key))
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	return keys
}

// Flushed forgets all keys and tells every tracking client that they have changed. clients lists
// them; it is called when all is forgotten, so that nobody's notes are lost without a word.
func (t *Table) Flushed(from any, clients func() []*Client) {
	t.forget(func() bool { return false })
	for _, c := range clients() {
		if to := c.receiver(); to != nil {
			if s := to.Tracks(); s.On {
				t.send(from, to, s, newMessage(nil))
			}
		}
	}
}

// forget forgets all keys, until stop says so, which is asked under each stripe's mu.
func (t *Table) forget(stop func() bool) {
	for i := range t.stripes {
		st := &t.stripes[i]
		st.mu.Lock()
		if stop() {
			st.mu.Unlock()
			return
		}
		for key, r := range st.keys.All() {
			t.uncount(key, r)
		}
		st.keys = compactmap.Map[string, *Readers]{}
		st.mu.Unlock()
	}
}

// trimStep is how many keys a Trim forgets; when that does not suffice the next one forgets more.
const trimStep = 100

// Trim brings the table nearer to its bound, after that was lowered.
func (t *Table) Trim(from any) {
	if !t.overBound() {
		t.effort.Store(0)
		return
	}
	t.evict(from, int(trimStep*t.effort.Add(1)), t.overBound)
}

// minBytes is the memory that the table may use however short the node is of it, so that clients can still cache.
const minBytes = 1 << 20

// Shed forgets some keys to free memory. It reports false if the table is already small.
func (t *Table) Shed(from any) bool {
	large := func() bool { return t.bytes.Load() > minBytes }
	return t.evict(from, trimStep, large) > 0
}

// evict forgets up to n keys while needed holds, chosen by the random order of Go's maps, and returns their number.
func (t *Table) evict(from any, n int, needed func() bool) (evicted int) {
	for empty := 0; evicted < n && empty < stripes && needed(); {
		i := int(t.next.Add(1) % stripes)
		st := &t.stripes[i]
		st.mu.Lock()
		var key string
		var r *Readers
		for key, r = range st.keys.Entries {
			t.take(i, key, r)
			break
		}
		st.mu.Unlock()
		if r == nil {
			empty++
			continue
		}
		empty = 0
		evicted++
		t.tell(from, []byte(key), r.all, nil)
	}
	return evicted
}
