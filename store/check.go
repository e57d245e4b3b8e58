package store

import (
	"fmt"
	"math"

	"github.com/sextantdb/sextant/store/value"
)

// Check panics if the data structures of the stripes held contradict themselves. It looks
// at every key; it is for tests, DEBUG commands and the build tag invariants.
func (t *Txn) Check() { t.eachStripe(t.s.checkLocked) }

func (s *Store) checkLocked(st *stripe) {
	must := func(ok bool, format string, args ...any) {
		if !ok {
			panic("store: invariant broken: " + fmt.Sprintf(format, args...))
		}
	}
	entries, values, segments, objects := 0, 0, 0, 0
	var asked int64
	countEntry := func(b block) {
		key := entryKey(b)
		off, _ := inlineAt(b)
		switch f := entryFlags(b); {
		case f&flagObject != 0:
			objects++
			must(st.objects[get32(b, off)] != nil, "key %q without its object", key)
		case f&flagOutline != 0:
			values++
			must(int(get64(b, off+8)) <= len(st.values.bytes(get64(b, off))), "the value of %q exceeds its block", key)
		}
		must(entryType(b) < value.FirstExtended || entryFlags(b)&flagObject != 0, "key %q has an extended type but no object", key)
		must(entryFlags(b)&flagCompressed == 0 || value.Compressible(entryType(b), entryEnc(b)) && !edited(b),
			"key %q must not be compressed", key)
		entries++
		asked += int64(entrySize(b))
	}
	directories := 0
	var blessings int64 // of the current part, like timedPart.blessed
	table := func(tab *table, space, from int, p *part) (keys, volatile, sum int64) {
		deep, least, bits, sl := int32(0), int64(math.MaxInt64), st.bitsOf(tab), tab.slot()
		d := st.directoryOf(tab)
		for i := from; i < 1<<bits; {
			r := st.refAt(tab, i)
			g := st.seg(r)
			n := 1 << (bits - g.depth)
			must(int(g.prefix)*n == i, "segment %d of slot %d stands at %d", g.prefix, sl, i)
			must(g.slot == sl && int(g.space) == space, "segment of another table")
			must(g.n <= g.cap && segHeader+8*int(g.cap) <= st.tables.Size(r), "segment overfull")
			if g.depth == bits {
				deep++
			}
			for j := i + 1; j < i+n; j++ {
				must(d.refs[j] == r, "directory gap")
				must(d.next[len(d.refs)+j] == never, "a bound beside its place")
			}
			segments++
			bound, vol, last := st.bound(tab, g), uint16(0), uint64(0)
			for _, w := range g.all() {
				b := st.entryAt(w)
				key := entryKey(b)
				h := s.hash(key)
				must(s.Slot(key)&s.slotMask == sl, "key %q in slot %d", key, sl)
				must(tagOf(h, g.depth) == w>>48 && h>>(64-bits) >= uint64(i) && h>>(64-bits) < uint64(i+n), "key %q at the wrong hash", key)
				must(w>>48 >= last, "words out of order")
				last = w >> 48
				must(s.snap != nil || p == nil || entryFlags(b)&flagMark == s.mark, "key %q has a stale mark", key)
				fieldsAt := st.fieldExpiry(b)
				must(p == nil || fieldsAt >= bound, "a field of key %q expires at %d before the bound %d", key, fieldsAt, bound)
				if at := entryExpire(b); at != NoExpire {
					vol++
					sum += at
					must(p == nil || at >= bound, "key %q expires at %d before the bound %d", key, at, bound)
				}
				if blessed(b) {
					blessings += oneBlessed + oneBlessedVolatile*int64(entryFlags(b)&flagExpire)
				}
				if x := st.evictables[space]; p != nil && x != nil && x.fill.slot > int(sl) {
					must(x.covers(b) == (x.cells[x.find(cellOf(sl, h))] != 0), "key %q and the index of evictable keys disagree", key)
				}
				countEntry(b)
			}
			must(vol == g.volatile, "slot %d: %d volatile keys counted as %d", sl, vol, g.volatile)
			keys += int64(g.n)
			volatile += int64(vol)
			least = min(least, bound)
			i += n
		}
		if d != nil {
			directories++
			must(bits > 0 && len(d.refs) == 1<<bits, "directory of %d for %d bits", len(d.refs), bits)
			must(from > 0 || deep == d.deep, "slot %d: %d deep segments counted as %d", sl, deep, d.deep)
			must(from > 0 || keys == int64(d.keys), "slot %d: %d keys counted as %d", sl, keys, d.keys)
			must(d.next[1] == tab.bound, "slot %d: bound %d, but %d in the directory", sl, tab.bound, d.next[1])
		}
		must(p == nil || tab.bound == least, "slot %d: least bound %d kept as %d", sl, least, tab.bound)
		must(p == nil || least == never || p.timed() != nil, "slot %d: a bound in a part that is not timed", sl)
		must(p == nil || s.hidden(space) || least >= st.nextExpire.Load(), "nextExpire %d is later than %d", st.nextExpire.Load(), least)
		return
	}
	for space := range st.parts {
		p := st.parts[space].Load()
		if p == nil {
			continue
		}
		var keys, volatile, sum int64
		blessings = 0
		tables := s.tablesOf(p)
		for i := range tables {
			if tab := &tables[i]; tab.used() {
				k, v, x := table(tab, space, 0, p)
				must(k > 0, "an empty table is kept")
				must(s.table(p, tab.slot()) == tab, "slot %d: its table is unreachable", tab.slot())
				must(s.nextOccupied(space, int(tab.slot()), nil) == int(tab.slot()), "slot %d is not marked as occupied", tab.slot())
				keys, volatile, sum = keys+k, volatile+v, sum+x
			}
		}
		must(blessings == p.blessedKeys(false)+oneBlessedVolatile*p.blessedKeys(true), "space %d: wrong count of blessed keys", space)
		if x := st.evictables[space]; x != nil {
			by := map[bool]Policy{false: AllKeysLRU, true: VolatileLRU}[x.volatile]
			must(int64(x.n) <= p.evictable(by), "space %d: %d of %d evictable keys are indexed", space, x.n, p.evictable(by))
		}
		must(keys == p.keys() && volatile == p.volatile() && (p.timed() == nil || sum == p.timed().sumExpire.Load()),
			"space %d: %d keys, %d volatile counted as %d, %d", space, keys, volatile, p.keys(), p.volatile())
	}
	var garbage int64
	for _, tab := range st.garbage {
		k, _, _ := table(&tab.table, tab.space, tab.reaped, nil)
		must(k == int64(tab.keys), "slot %d: %d detached keys counted as %d", tab.slot(), k, tab.keys)
		garbage += k
	}
	must(directories == len(st.directories)-len(st.freeDirectories), "%d directories of %d handles", directories, len(st.directories))
	must(garbage == st.garbageKeys.Load(), "%d detached keys counted as %d", garbage, st.garbageKeys.Load())
	for i := range st.retired.n.Load() {
		ref, _ := st.retired.at(i)
		b := st.entries.At(ref)
		must(s.unsavedEntry(b), "key %q is retired, but no snapshot needs it", entryKey(b))
		must(*st.retired.word(i) <= *st.retired.word((i - 1) / 2), "retired keys out of order")
		countEntry(b)
	}
	e := st.entries.Stats()
	must(e.Blocks == int64(entries) && e.Asked == asked, "%d entries of %d bytes in %d blocks of %d", entries, asked, e.Blocks, e.Asked)
	must(st.values.stats.Blocks == int64(values), "%d large values in %d blocks", values, st.values.stats.Blocks)
	must(st.tables.Stats().Blocks == int64(segments), "%d segments in %d blocks", segments, st.tables.Stats().Blocks)
	must(st.liveObjects == objects, "%d objects of %d handles", objects, st.liveObjects)
}
