package set

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

var (
	wordSRem   = []byte("SREM")
	wordDel    = []byte("DEL")
	wordUnlink = []byte("UNLINK")
)

func (f family) sadd(c *command.Ctx) {
	key, members := c.Argv[1], c.Argv[2:]
	entry, found := find(c, key, members)
	if !c.Typed(entry, found, value.Set) {
		return
	}
	e := f.change(c, key, entry, found)
	e.Expect(members[0], len(members))
	n := 0
	for _, m := range members {
		if e.Add(m) {
			n++
		}
	}
	if n > 0 {
		save(c, key, &e)
		c.Notify(command.EventSet, "sadd", key)
	}
	c.Out.Int(int64(n))
}

func (f family) srem(c *command.Ctx) {
	key, members := c.Argv[1], c.Argv[2:]
	entry, found := find(c, key, members)
	if !c.Typed(entry, found, value.Set) {
		return
	}
	e := f.change(c, key, entry, found)
	n := 0
	for _, m := range members {
		if e.Remove(m) {
			n++
		}
	}
	if n > 0 {
		removed(c, key, &e, "srem")
	}
	c.Out.Int(int64(n))
}

// removed saves a set from which members were taken and publishes it.
func removed(c *command.Ctx, key []byte, e *edit, event string) {
	save(c, key, e)
	c.Notify(command.EventSet, event, key)
	if e.Len() == 0 {
		c.Notify(command.EventGeneric, "del", key)
	}
}

func (f family) smove(c *command.Ctx) {
	from, to, members := c.Argv[1], c.Argv[2], c.Argv[3:]
	member := members[0]
	source, found := find(c, from, members)
	target, targetFound := find(c, to, members)
	wrongTarget := targetFound && target.Type() != value.Set
	if c.Txn.HasExpired() { // which invalidates earlier entries
		source, found = c.Write(from)
	}
	if !found {
		c.Out.Int(0)
		return
	}
	if source.Type() != value.Set || wrongTarget {
		c.Fail(resp.ErrWrongType)
		return
	}
	if bytes.Equal(from, to) {
		answerHas(c, c.Set(source), member)
		return
	}
	e := f.change(c, from, source, true)
	at := e.TimeOf(member)
	if !e.Remove(member) {
		c.Out.Int(0)
		return
	}
	removed(c, from, &e, "srem")
	target, targetFound = c.Write(to)
	e = f.change(c, to, target, targetFound)
	was, added := e.put(member, at)
	timed := at != 0 || was != 0
	if added || timed {
		save(c, to, &e)
	}
	if added {
		c.Notify(command.EventSet, "sadd", to)
	}
	if at != 0 {
		c.Notify(command.EventSet, "sexpire", to)
	} else if was != 0 {
		c.Notify(command.EventSet, "spersist", to)
	}
	if timed { // a standby or a restore may have the keys on different shards, and splits SMOVE without reading the time
		c.PropagateAs(wordSRem, from, member)
		propagateAdd(c, to, at, members)
	}
	c.Out.Int(1)
}

func (f family) spop(c *command.Ctx) {
	if len(c.Argv) > 3 {
		c.Fail(resp.ErrSyntax)
		return
	}
	if len(c.Argv) == 3 {
		f.spopCount(c)
		return
	}
	key := c.Argv[1]
	entry, s, found, ok := look(c, key)
	if !ok {
		return
	}
	if !found || s.Len() == 0 {
		c.Out.Null()
		return
	}
	var digits [20]byte
	m := append(digits[:0], s.Random(f.Rand, digits[:])...) // a copy: the member is about to go
	e := f.change(c, key, entry, true)
	e.Remove(m)
	removed(c, key, &e, "spop")
	c.Out.Bulk(m)
	c.PropagateAs(wordSRem, key, m)
}

// popMany is the share of a set from which on SPOP builds what stays instead of removing what
// goes: less than a sixth stays. Redis does the same, and with it a set may become compact again.
const popMany = 5

func (f family) spopCount(c *command.Ctx) {
	count, ok := value.ParseInt(c.Argv[2])
	if !ok || count < 0 {
		c.Fail(resp.ErrMustBePositive)
		return
	}
	key := c.Argv[1]
	entry, s, found, ok := look(c, key)
	if !ok {
		return
	}
	size := int64(s.Len())
	if !found || size == 0 || count == 0 {
		c.Out.Set(0)
		return
	}
	if count >= size {
		c.Out.Set(int(size))
		s.Each(func(m []byte) bool { c.Out.Bulk(m); return true })
		c.Txn.Delete(key)
		c.Notify(command.EventSet, "spop", key)
		c.Notify(command.EventGeneric, "del", key)
		word := wordDel
		if f.LazyServerDel() {
			word = wordUnlink
		}
		c.PropagateAs(word, key)
		return
	}
	popped := f.choose(s, int(count))
	if left := size - count; left*popMany > count || s.Hides() {
		e := f.change(c, key, entry, true)
		for _, m := range popped {
			e.Remove(m)
		}
		save(c, key, &e)
	} else {
		f.keepRest(c, key, s, popped)
	}
	c.Out.Set(int(count))
	for _, m := range popped {
		c.Out.Bulk(m)
	}
	c.Notify(command.EventSet, "spop", key)
	propagateRemoval(c, key, popped)
}

// choose copies count different members, chosen at random. REQUIRES: count <= s.Len().
func (f family) choose(s value.SetView, count int) [][]byte {
	chosen := make([][]byte, 0, count)
	f.sample(s, count, func(m []byte) { chosen = append(chosen, bytes.Clone(m)) })
	return chosen
}

// sample visits count different members, chosen at random. REQUIRES: count <= s.Len().
func (f family) sample(s value.SetView, count int, fn func(member []byte)) {
	if size := s.Len(); count > size/3 || s.Encoding() != value.Hashtable {
		sample := value.NewSample(size, count, f.Rand)
		s.Each(func(m []byte) bool {
			if sample.Take() {
				fn(m)
			}
			return !sample.Done()
		})
		return
	}
	var seen value.Names // few of many: choose until there are enough different ones
	for count > 0 {
		if m := s.Random(f.Rand, nil); seen.Add(m) {
			fn(m)
			count--
		}
	}
}

// keepRest replaces the set at key by a new one of its members that are not in popped.
func (f family) keepRest(c *command.Ctx, key []byte, s value.SetView, popped [][]byte) {
	var gone value.Names
	for _, m := range popped {
		gone.Add(m)
	}
	e := value.EditSet(0, nil, nil, nil, f.Limits())
	e.Begin(s.Encoding())
	s.EachTimed(func(m []byte, at int64) bool {
		if gone.Add(m) {
			e.Put(m, at)
		}
		return true
	})
	put(c, key, &e, store.KeepTTL)
}

// removalBatch is how many members one SREM in the stream takes.
const removalBatch = 1024

func propagateRemoval(c *command.Ctx, key []byte, members [][]byte) {
	for len(members) > 0 {
		n := min(len(members), removalBatch)
		argv := append(make([][]byte, 0, n+2), wordSRem, key)
		c.PropagateAs(append(argv, members[:n]...)...)
		members = members[n:]
	}
}
