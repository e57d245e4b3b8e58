package set

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// fewSets is the number of operands that need no allocation.
const fewSets = 4

// openAll finds the sets at keys; those that do not exist are empty. ok is false when one holds
// something else and the error is answered. It appends to the empty slice room.
func openAll(c *command.Ctx, keys [][]byte, room []value.SetView) (sets []value.SetView, ok bool) {
	sets = slices.Grow(room, len(keys))[:len(keys)]
	for i, key := range keys {
		e, found := c.Read(key)
		if !c.Typed(e, found, value.Set) {
			return nil, false
		}
		if found {
			sets[i] = c.Set(e)
		}
	}
	if !c.Txn.HasExpired() || c.Txn.View() != store.ViewPrimary {
		return sets, true
	}
	if c.Cmd.Flags&command.Write != 0 { // a replica repeats the command, and ignores the time
		for _, key := range keys {
			c.Txn.ExpireAllFields(key)
		}
	}
	// Removing an expired key or member invalidates the entries found before it, so these lookups remove nothing.
	defer c.Txn.SetView(c.Txn.View())
	c.Txn.SetView(store.ViewReplica)
	clear(sets)
	for i, key := range keys {
		if e, found := c.Txn.Lookup(key, store.NoTouch|store.NoStats); found {
			sets[i] = c.Set(e)
		}
	}
	return sets, true
}

// intersect visits the members that all sets have until fn returns false. It orders sets.
func intersect(sets []value.SetView, fn func([]byte) bool) {
	sortBySize(sets)
	if sets[0].Len() == 0 {
		return
	}
	var second value.SetProbe
	probeSecond(&second, sets)
	sets[0].Each(func(m []byte) bool { return !inOthers(&second, sets, m) || fn(m) })
}

// inOthers reports whether all sets after the first have m. second must have been initialized by probeSecond.
func inOthers(second *value.SetProbe, sets []value.SetView, m []byte) bool {
	return len(sets) == 1 || second.Next(m) && inAll(sets[2:], m)
}

// probeSecond prepares p for looking up the members of the first set in the second, if there is one.
func probeSecond(p *value.SetProbe, sets []value.SetView) {
	if len(sets) > 1 {
		p.Init(sets[0], sets[1])
	}
}

func inAll(sets []value.SetView, m []byte) bool {
	for i := range sets {
		if !sets[i].Has(m) {
			return false
		}
	}
	return true
}

func inAny(sets []value.SetView, m []byte) bool {
	for i := range sets {
		if sets[i].Has(m) {
			return true
		}
	}
	return false
}

// result begins a new set in c.Scratch.
func (f family) result(c *command.Ctx) value.SetEdit {
	e := value.EditSet(0, nil, nil, c.Scratch, f.Limits())
	e.Begin(value.Intset)
	return e
}

// intersectInts makes the new set e the intersection of sets, if they are all intsets. It orders sets.
func intersectInts(e *value.SetEdit, sets []value.SetView) bool {
	sortBySize(sets)
	return e.FilterInts(sets[0], sets[1:], true)
}

func sortBySize(sets []value.SetView) {
	if len(sets) != 2 {
		slices.SortStableFunc(sets, func(a, b value.SetView) int { return a.Len() - b.Len() })
	} else if sets[1].Len() < sets[0].Len() {
		sets[0], sets[1] = sets[1], sets[0]
	}
}

func (f family) sinter(c *command.Ctx) {
	sets, ok := openAll(c, c.Argv[1:], make([]value.SetView, 0, fewSets))
	if !ok {
		return
	}
	if e := f.result(c); intersectInts(&e, sets) {
		answerSet(c, &e)
		return
	}
	mark, n := c.Out.Defer(), 0
	intersect(sets, func(m []byte) bool {
		c.Out.Bulk(m)
		n++
		return true
	})
	c.Out.EndSet(mark, n)
}

func (f family) sintercard(c *command.Ctx) {
	sets, limit, ok := openCounted(c, make([]value.SetView, 0, fewSets), nil)
	if !ok {
		return
	}
	// With a small limit, the lookups below can stop early.
	if e := f.result(c); limit >= int64(sets[0].Len()/8) && intersectInts(&e, sets) {
		c.Scratch = e.Scratch()
		c.Out.Int(min(int64(e.Len()), limit))
		return
	}
	n := int64(0)
	intersect(sets, func([]byte) bool {
		n++
		return n < limit
	})
	c.Out.Int(n)
}

func (f family) sinterstore(c *command.Ctx) {
	sets, ok := openAll(c, c.Argv[2:], make([]value.SetView, 0, fewSets))
	if !ok {
		return
	}
	e := f.result(c)
	if !intersectInts(&e, sets) {
		if sets[0].Encoding() != value.Intset {
			e = value.EditSet(0, nil, nil, c.Scratch, f.Limits())
			e.Begin(value.Listpack)
		}
		var second value.SetProbe
		probeSecond(&second, sets)
		e.Filter(sets[0], func(m []byte) bool { return inOthers(&second, sets, m) })
		e.PreferInts()
		inheritEarliest(&e, sets)
	}
	storeResult(c, &e, "sinterstore")
}

// inheritEarliest gives each member of e, the intersection of sets, the earliest expiry time that it has in them.
func inheritEarliest(e *value.SetEdit, sets []value.SetView) {
	if !slices.ContainsFunc(sets, value.SetView.Expires) {
		return
	}
	sets[0].EachTimed(func(m []byte, at int64) bool {
		if !e.Has(m) {
			return true
		}
		for _, s := range sets[1:] {
			if other := s.TimeOf(m); other != 0 && (at == 0 || other < at) {
				at = other
			}
		}
		e.Put(m, at)
		return true
	})
}

// inheritLatest gives each member of e the latest expiry time that it has in sets. As in Redis, a set in which it has none does not count.
func inheritLatest(e *value.SetEdit, sets []value.SetView) {
	for _, s := range sets {
		if !s.Expires() {
			continue
		}
		s.EachTimed(func(m []byte, at int64) bool {
			if has, ok := e.ExpiresAt(m); ok && at > has {
				e.Put(m, at)
			}
			return true
		})
	}
}

// storeResult makes argv[1] hold the set e, or nothing if that is empty, and answers its size.
func storeResult(c *command.Ctx, e *value.SetEdit, event string) {
	key := c.Argv[1]
	n := e.Len()
	if n == 0 {
		if c.Txn.Delete(key) {
			c.Notify(command.EventGeneric, "del", key)
		}
	} else {
		c.NotifyStored(command.EventSet, event, key, put(c, key, e, store.NoExpire))
	}
	c.Out.Int(int64(n))
}

// union is the set of the members of all sets.
func union(c *command.Ctx, sets []value.SetView, l *value.Limits) value.SetEdit {
	e := value.EditSet(0, nil, nil, c.Scratch, l)
	e.Begin(value.Intset)
	for _, s := range sets {
		e.AddAll(s)
	}
	return e
}

// diff is the set of the members of the first set that none of the others has. There are two
// ways: to look each of them up in the others, or to take the others' members out of a copy.
func (f family) diff(c *command.Ctx, sets []value.SetView, keys [][]byte) value.SetEdit {
	e := f.result(c)
	first, others := sets[0], sets[1:]
	if first.Len() == 0 || slices.ContainsFunc(keys[1:], func(k []byte) bool { return bytes.Equal(k, keys[0]) }) {
		return e
	}
	if e.FilterInts(first, others, false) {
		return e
	}
	total := 0
	for _, s := range sets {
		total += s.Len()
	}
	if first.Len()*len(sets)/2 <= total {
		slices.SortStableFunc(others, func(a, b value.SetView) int { return b.Len() - a.Len() })
		var second value.SetProbe
		probeSecond(&second, sets)
		e.Filter(first, func(m []byte) bool { return len(others) == 0 || !second.Next(m) && !inAny(others[1:], m) })
		return e
	}
	e.AddAll(first)
	for _, s := range others {
		s.Each(func(m []byte) bool {
			e.Remove(m)
			return e.Len() > 0
		})
	}
	return e
}

func answerSet(c *command.Ctx, e *value.SetEdit) {
	answerMembers(c, &e.SetView)
	c.Scratch = e.Scratch()
}

// replyInts is the size up to which a union of intsets that is not stored stays an intset. Merging is faster than building a
// table, but each merge rewrites the result.
const replyInts = 4096

// countInts adds up the sizes of sets, and reports whether all are intsets.
func countInts(sets []value.SetView) (total int, all bool) {
	for i := range sets {
		if sets[i].Encoding() != value.Intset {
			return 0, false
		}
		total += sets[i].Len()
	}
	return total, true
}

func (f family) sunion(c *command.Ctx) {
	if sets, ok := openAll(c, c.Argv[1:], make([]value.SetView, 0, fewSets)); ok {
		limits := f.Limits()
		if total, ints := countInts(sets); ints && total > limits.SetIntset && total <= replyInts {
			limits = new(*limits)
			limits.SetIntset = total
		}
		e := union(c, sets, limits)
		answerSet(c, &e)
	}
}

func (f family) sunionstore(c *command.Ctx) {
	if sets, ok := openAll(c, c.Argv[2:], make([]value.SetView, 0, fewSets)); ok {
		e := union(c, sets, f.Limits())
		inheritLatest(&e, sets)
		storeResult(c, &e, "sunionstore")
	}
}

func (f family) sdiff(c *command.Ctx) {
	if sets, ok := openAll(c, c.Argv[1:], make([]value.SetView, 0, fewSets)); ok {
		e := f.diff(c, sets, c.Argv[1:])
		answerSet(c, &e)
	}
}

func (f family) sdiffstore(c *command.Ctx) {
	if sets, ok := openAll(c, c.Argv[2:], make([]value.SetView, 0, fewSets)); ok {
		e := f.diff(c, sets, c.Argv[2:])
		inheritLatest(&e, sets[:1])
		storeResult(c, &e, "sdiffstore")
	}
}
