package sorting

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/keysort"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// call is what a call says.
type call struct {
	descending, alpha bool
	offset, count     int64 // count < 0: all
	by                []byte
	keepOrder         bool // BY a constant: elements stay in the order they are in
	gets              [][]byte
	to                []byte // STORE; nil: the client gets the result

	buffers
}

// buffers is the working memory of a call.
type buffers struct {
	texts       []byte
	ends        []int // of each element in texts
	all, sorted []element
	sorter      keysort.Sorter
}

// Larger buffers are left to the garbage collector, so that the pool holds little memory.
const (
	pooledElements = 4 << 10
	pooledBytes    = 256 << 10
)

var callPool = sync.Pool{New: func() any { return new(call) }}

func (s *call) release() {
	if cap(s.all) > pooledElements || len(s.texts) > pooledBytes {
		return
	}
	clear(s.all)
	clear(s.sorted)
	*s = call{buffers: buffers{s.texts[:0], s.ends[:0], s.all[:0], s.sorted[:0], s.sorter}}
	callPool.Put(s)
}

// element is one element with what it is ordered by. Its bytes are copies: reading the next key
// may delete it, and with it what an element was read from.
type element struct {
	text   []byte
	weight float64
	by     []byte // nil: nothing is there
}

func (f family) sort(c *command.Ctx)   { f.run(c, false) }
func (f family) sortRO(c *command.Ctx) { f.run(c, true) }

func (f family) run(c *command.Ctx, readOnly bool) {
	s := callPool.Get().(*call)
	defer s.release()
	if s.count = -1; !f.parse(c, s, readOnly) {
		return
	}
	if s.to != nil { // a replica repeats the command, and ignores the time
		c.Txn.ExpireAllFields(c.Argv[1])
	}
	e, found := c.Read(c.Argv[1])
	if found && e.Type() != value.List && e.Type() != value.Set && e.Type() != value.ZSet {
		c.Fail(resp.ErrWrongType)
		return
	}
	var all []element
	if found {
		if s.keepOrder && e.Type() == value.Set && (s.to != nil || c.InScript) {
			// The order of a set is nobody's choice, and what is stored or a script sees must be the same everywhere.
			s.keepOrder, s.alpha, s.by = false, true, nil
		}
		from, to := 0, e.Len()
		if e.Type() == value.Set {
			to = c.Set(e).Len()
		}
		if s.keepOrder {
			from, to = s.part(to)
		}
		all = s.read(c, e, from, to)
	}
	if !s.keepOrder {
		if !s.weigh(c, all) {
			c.Fail(resp.ErrSortWeight)
			return
		}
		all = s.ordered(all)
	}
	if s.to != nil {
		f.store(c, s, all)
		return
	}
	if s.gets == nil {
		c.Out.Array(len(all))
	} else {
		c.Out.Array(len(all) * len(s.gets))
	}
	s.eachResult(c, all, func(text []byte, is bool) {
		if is {
			c.Out.Bulk(text)
		} else {
			c.Out.Null()
		}
	})
}

func (f family) parse(c *command.Ctx, s *call, readOnly bool) bool {
	for i := 2; i < len(c.Argv); i++ {
		left := len(c.Argv) - i - 1
		switch word := c.Argv[i]; {
		case command.Is(word, "ASC"):
			s.descending = false
		case command.Is(word, "DESC"):
			s.descending = true
		case command.Is(word, "ALPHA"):
			s.alpha = true
		case command.Is(word, "LIMIT") && left >= 2:
			var ok1, ok2 bool
			if s.offset, ok1 = c.Int(i + 1); !ok1 {
				return false
			}
			if s.count, ok2 = c.Int(i + 2); !ok2 {
				return false
			}
			i += 2
		case command.Is(word, "STORE") && left >= 1 && !readOnly:
			i++
			s.to = c.Argv[i]
		case command.Is(word, "BY") && left >= 1:
			i++
			s.by = c.Argv[i]
			switch {
			case bytes.IndexByte(s.by, '*') < 0:
				s.keepOrder = true
			case f.elsewhere(c, s.by):
				c.Fail(resp.ErrSortBySlots)
				return false
			case !readsAll(c):
				c.Fail(resp.ErrSortByACL)
				return false
			}
		case command.Is(word, "GET") && left >= 1:
			i++
			if !isElement(c.Argv[i]) && f.elsewhere(c, c.Argv[i]) {
				c.Fail(resp.ErrSortGetSlots)
				return false
			}
			if !readsAll(c) { // also for GET #, as in Redis
				c.Fail(resp.ErrSortGetACL)
				return false
			}
			s.gets = append(s.gets, c.Argv[i])
		default:
			c.Fail(resp.ErrSyntax)
			return false
		}
	}
	return true
}

// elsewhere reports whether keys of a pattern may be on other nodes than the key that is sorted.
func (f family) elsewhere(c *command.Ctx, pattern []byte) bool {
	if !f.Cluster || f.SingleShard != nil && (c.Obeys() || c.Sess.Endpoint() && f.SingleShard()) {
		return false
	}
	sl, ok := c.Txn.Store().Groups().OfPattern(pattern)
	return !ok || sl != c.Txn.Store().Slot(c.Argv[1])
}

// readsAll reports whether the caller may read any key: a pattern may find any.
func readsAll(c *command.Ctx) bool {
	u := c.Sess.User()
	return u == nil || c.Obeys() || c.Cmd.MayReadAllIn(c.Selection(), u, c.Argv)
}

// isElement reports whether a pattern stands for the element itself.
func isElement(pattern []byte) bool { return len(pattern) == 1 && pattern[0] == '#' }

// read copies the elements numbered from from to to. Without an order to make, those of sorted sets and lists come in the
// order that the call wants.
func (s *call) read(c *command.Ctx, e store.Entry, from, to int) []element {
	s.ends = slices.Grow(s.ends, to-from)
	add := func(text []byte) {
		s.texts = append(s.texts, text...)
		s.ends = append(s.ends, len(s.texts))
	}
	back, first := s.keepOrder && s.descending, from
	if back {
		first = e.Len() - 1 - from
	}
	switch e.Type() {
	case value.List:
		q := value.ListOf(e.Payload(), e.Object())
		it := q.From(first, back)
		for len(s.ends) < to-from && it.Next() {
			add(it.Element())
		}
	case value.Set:
		set, i := c.Set(e), 0
		set.Each(func(member []byte) bool {
			if i >= from && i < to {
				add(member)
			}
			i++
			return i < to
		})
	case value.ZSet:
		z := value.ZSetOf(e.Payload(), e.Object())
		it := z.From(first, back)
		for len(s.ends) < to-from && it.Next() {
			add(it.Member())
		}
	}
	s.all = slices.Grow(s.all, len(s.ends))[:len(s.ends)]
	all, begin := s.all, 0
	for i, end := range s.ends {
		all[i].text = s.texts[begin:end:end]
		begin = end
	}
	return all
}

// weigh finds what each element is ordered by; false: something is not a number.
func (s *call) weigh(c *command.Ctx, all []element) bool {
	const longWeight = 128
	long := map[string]*element{} // equal elements share one copy of a long weight
	good := true
	for i := range all {
		e := &all[i]
		by := e.text
		if s.by != nil {
			var is bool
			if by, is = lookUp(c, s.by, e.text); !is {
				continue
			}
			if len(by) > longWeight {
				if same := long[string(e.text)]; same != nil {
					*e = *same
					continue
				}
				long[string(e.text)] = e
			}
		}
		switch {
		case !s.alpha:
			var ok bool
			e.weight, ok = weight(by)
			good = good && ok
		case s.by != nil:
			e.by = append(make([]byte, 0, len(by)), by...)
		default:
			e.by = by
		}
	}
	return good
}

// weight reads a number as strtod does: after spaces, up to a NUL byte, nothing counting as 0.
func weight(b []byte) (float64, bool) {
	if n, ok := value.ParseInt(b); ok {
		return float64(n), true
	}
	if i := bytes.IndexByte(b, 0); i >= 0 {
		b = b[:i]
	}
	b = bytes.TrimLeft(b, " \t\n\v\f\r")
	if len(b) == 0 {
		return 0, true
	}
	return value.ParseScore(b)
}

// compare orders two elements with equal sort keys. Equal elements keep their order.
func (s *call) compare(all []element, a, b int) (n int) {
	x, y := &all[a], &all[b]
	switch {
	case !s.alpha:
		n = bytes.Compare(x.text, y.text)
	case x.by == nil && y.by == nil:
	case x.by == nil: // a missing weight comes first
		n = -1
	case y.by == nil:
		n = 1
	default:
		n = bytes.Compare(x.by, y.by)
	}
	if s.descending {
		n = -n
	}
	return cmp.Or(n, a-b)
}

// ordered returns the elements in the order that the call wants, as far as LIMIT leaves them.
func (s *call) ordered(all []element) []element {
	skip := keysort.SharedPrefix(len(all), func(i int) []byte { return all[i].by })
	s.sorter.Reset(len(all))
	for i := range all {
		key := keysort.FloatKey(all[i].weight)
		if s.alpha {
			key = keysort.PrefixKey(all[i].by[skip:])
		}
		if s.descending {
			key = ^key
		}
		s.sorter.Add(key, i)
	}
	from, to := s.part(len(all))
	s.sorted = slices.Grow(s.sorted[:0], to-from)
	for _, it := range s.sorter.First(to, func(a, b int) int { return s.compare(all, a, b) })[from:] {
		s.sorted = append(s.sorted, all[it.Index])
	}
	return s.sorted
}

// part is what LIMIT leaves of n elements.
func (s *call) part(n int) (from, to int) {
	start := min(max(s.offset, 0), int64(n))
	count := int64(n) - start
	if s.count >= 0 {
		count = min(s.count, count)
	}
	return int(start), int(start + count)
}

// eachResult visits what the call answers: the elements, or what GET finds for each.
func (s *call) eachResult(c *command.Ctx, all []element, fn func(text []byte, is bool)) {
	for i := range all {
		if s.gets == nil {
			fn(all[i].text, true)
			continue
		}
		for _, pattern := range s.gets {
			fn(lookUp(c, pattern, all[i].text))
		}
	}
}

// lookUp is the string at the key that a pattern makes of an element, or the value of a field of
// the hash there ("pattern->field"). The bytes are valid until the next key is looked up.
func lookUp(c *command.Ctx, pattern, element []byte) (text []byte, is bool) {
	if isElement(pattern) {
		return element, true
	}
	star := bytes.IndexByte(pattern, '*')
	if star < 0 {
		return nil, false // a fixed key makes no sense
	}
	before, after := pattern[:star], pattern[star+1:]
	var field []byte
	if i := bytes.Index(after, []byte("->")); i >= 0 && i+2 < len(after) {
		after, field = after[:i], after[i+2:]
	}
	key := append(c.Scratch[:0], before...)
	key = append(key, element...)
	key = append(key, after...)
	c.Scratch = key
	e, found := c.Read(key)
	switch {
	case !found:
		return nil, false
	case field == nil:
		if e.Type() != value.String {
			return nil, false
		}
		return e.Bytes(nil), true
	case e.Type() != value.Hash:
		return nil, false
	}
	return c.Hash(e).Get(field, nil)
}

// store makes a list of the result; what GET does not find is an empty element.
func (f family) store(c *command.Ctx, s *call, all []element) {
	l := f.Limits()
	q := value.NewList(nil)
	q.Grow()
	s.eachResult(c, all, func(text []byte, _ bool) { q.Push(text, false, l) })
	q.Shrink(nil, l, true)
	c.StoreList(s.to, &q, "sortstore")
}
