package ft

import (
	"hash/maphash"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/resp/command/expr"
)

// Window selects the next rows of a Stream on one shard. Its JSON form travels between nodes; see docs/internals/formats.md.
type Window struct {
	Rows  int    `json:"rows"`
	After []byte `json:"after,omitempty"` // the encoded position of the last row so far; empty in the first window
}

// Streams reports whether a Stream can deliver the answer. Groups, vector searches, a second order and the total of a late FILTER
// need all rows at once.
func (r *Request) Streams() bool {
	first := r.phases[0]
	return r.Cursor && r.knn == nil && len(r.ranges) == 0 && first.grouping == nil && !slices.ContainsFunc(r.phases[1:], func(p *phase) bool {
		return p.grouping != nil || p.counts || !slices.Equal(p.order, first.order)
	})
}

// Sorted reports whether the shards order the rows by anything but their keys. Each window then examines all matches.
func (r *Request) Sorted() bool { return len(r.phases[0].order) > 0 }

// UnsortedArgs changes the arguments from which r was parsed into those of a command that has the same rows and columns, but in the
// order of the keys. It keeps each SORTBY, which can add columns, and cancels its order with an empty one.
func (r *Request) UnsortedArgs(args [][]byte) [][]byte {
	args = slices.Clone(args)
	for _, following := range r.afterSorts {
		args = slices.Insert(args, len(args)-following, []byte("SORTBY"), []byte("0"))
	}
	return args
}

// QueryBytes estimates the memory of the parsed query.
func (r *Request) QueryBytes() int64 { return int64(r.nodes) * int64(unsafe.Sizeof(node{})+64) }

// Within returns a request for which Index.Run returns only the rows of a window.
func (r *Request) Within(w Window) (*Request, error) {
	first, d := *r.phases[0], decoder{rest: w.After}
	first.offset, first.count = 0, w.Rows
	if len(w.After) > 0 {
		first.after = &row{key: d.text(), values: d.values()}
		d.require(len(first.after.values) == len(r.columns))
	}
	d.require(r.Streams() && w.Rows > 0 && w.Rows <= MaxResults && len(d.rest) == 0)
	within := *r
	within.phases = []*phase{&first}
	return &within, d.err
}

// Stream produces the answer of a request in batches. Between them it keeps a position in the order of the rows, and the shards keep
// nothing, so slots may move and primaries may change. It delivers a document at most once. It is not safe for concurrent use.
//
// A write can move a document's sort key to a part of the order that the stream has passed. A sorted stream therefore ends with a
// sweep: a second pass in the order of the keys, which no write changes, for the documents that it has not delivered.
type Stream struct {
	*Answer // the rows that have been fetched and not written
	request *Request
	after   []byte // see Window
	// seen has the sorted hashes of the keys of all rows so far, if an update can move a document behind the position.
	seen   []uint64
	seed   maphash.Seed
	limits []limit
	done   bool
	// sweeping says that the sorted pass has ended, so that after is a position in the order of the keys.
	sweeping bool
}

// limit is the rest of a phase's LIMIT.
type limit struct{ offset, count int }

// NewStream returns a stream without rows. REQUIRES: r.Streams().
func NewStream(r *Request) *Stream {
	s := &Stream{Answer: &Answer{layout: r.layout}, request: r, seed: maphash.MakeSeed()}
	for _, p := range r.phases {
		s.limits = append(s.limits, limit{p.offset, p.count})
	}
	return s
}

// Done reports whether all rows have been fetched.
func (s *Stream) Done() bool { return s.done }

// Sweeping reports whether the next windows belong to the command of Request.UnsortedArgs.
func (s *Stream) Sweeping() bool { return s.sweeping }

// PositionBytes is the memory of the stream apart from its rows.
func (s *Stream) PositionBytes() int64 { return int64(cap(s.after) + 8*cap(s.seen) + 16*len(s.limits)) }

// Replan continues with the same command, parsed for a definition with more fields. It reports false if the order may differ.
func (s *Stream) Replan(r *Request) bool {
	ok := !r.Sorted() && r.Streams() && len(r.columns) == len(s.request.columns) && len(r.phases) == len(s.limits)
	if ok {
		s.request = r
	}
	return ok
}

// Next returns the next window. It asks each shard for the wanted rows and those that a LIMIT skips, up to most. A sweep asks
// for most, because it drops nearly all rows.
func (s *Stream) Next(wanted, most int) Window {
	if s.sweeping {
		return Window{min(most, MaxResults), s.after}
	}
	for _, l := range s.limits {
		wanted = min(wanted+l.offset, most)
	}
	return Window{max(min(wanted, s.limits[0].offset+s.limits[0].count, MaxResults), 1), s.after}
}

// Add consumes the results of the request that the shards have run for a window, as Request.Merge does. After an error, the stream is
// unchanged.
func (s *Stream) Add(asked *Request, w Window, parts []*Result, sc Scope) error {
	r, err := asked.Within(w)
	if err != nil {
		return err
	}
	m := &meter{Scope: sc}
	rows, horizon, total := r.mergeWindow(m, parts)
	var after []byte
	limits, limitReached := slices.Clone(s.limits), false
	if horizon != nil {
		position := make([]expr.Value, len(r.columns))
		for _, k := range r.phases[0].order {
			position[k.column] = horizon.values[k.column]
		}
		after = appendValues(appendBytes(nil, horizon.key), position)
	}
	rows, hashes := s.unseen(rows)
	for i, p := range s.request.phases {
		c, l := newCollector(m, r, p), &limits[i]
		for k := 0; i > 0 && k < len(rows) && m.spend(64) == nil; k++ { // the shards have run the first phase, and no later one filters
			before := rows[k].size()
			c.compute(&rows[k])
			m.hold(rows[k].size() - before)
		}
		skipped := min(l.offset, len(rows))
		rows = rows[skipped:][:min(l.count, len(rows)-skipped)]
		l.offset, l.count = l.offset-skipped, l.count-len(rows)
		limitReached = limitReached || l.count == 0
	}
	s.holdNames(m, len(rows))
	m.reserve()
	if m.err != nil {
		return m.err
	}
	firstWindow := s.after == nil && !s.sweeping
	if firstWindow {
		s.total = total
	}
	passEnded := horizon == nil
	startsSweep := passEnded && r.Sorted() && !firstWindow // a single window has no position that a document could cross
	s.after, s.limits = after, limits
	s.sweeping = s.sweeping || startsSweep
	s.done = limitReached || passEnded && !startsSweep
	s.remember(hashes)
	s.rows = slices.Grow(s.rows, len(rows))
	for i := range rows {
		s.rows = append(s.rows, rows[i].detached())
		s.bytes += s.rows[len(s.rows)-1].size()
	}
	return nil
}

// unseen drops the rows whose documents were in an earlier window, and returns the hashes of the others. Without a sort, the order is
// that of the keys, and no document can come again.
func (s *Stream) unseen(rows []row) (_ []row, hashes []uint64) {
	if !s.request.Sorted() {
		return rows, nil
	}
	rows = slices.DeleteFunc(rows, func(r row) bool {
		hash := maphash.Bytes(s.seed, r.key)
		_, seen := slices.BinarySearch(s.seen, hash)
		if !seen {
			hashes = append(hashes, hash)
		}
		return seen
	})
	return rows, hashes
}

// remember merges hashes into s.seen, from the end and in place.
func (s *Stream) remember(hashes []uint64) {
	slices.Sort(hashes)
	old := len(s.seen)
	s.seen = append(s.seen, hashes...)
	for at := len(s.seen) - 1; len(hashes) > 0; at-- {
		if last := hashes[len(hashes)-1]; old > 0 && s.seen[old-1] > last {
			old--
			s.seen[at] = s.seen[old]
		} else {
			s.seen[at], hashes = last, hashes[:len(hashes)-1]
		}
	}
}

// mergeWindow returns the rows up to the horizon, in order. The horizon is the earliest row after which a shard may have left rows
// out, or nil. REQUIRES: r comes from Within.
func (r *Request) mergeWindow(m *meter, parts []*Result) (rows []row, horizon *row, total int) {
	p := r.phases[0]
	compare := func(a, b row) int { return p.compare(&a, &b) }
	include := func(part []row) {
		part = slices.DeleteFunc(part, func(next row) bool { return p.delivered(&next) })
		slices.SortFunc(part, compare)
		if len(part) >= p.count {
			part = part[:p.count]
			if horizon == nil || p.compare(&part[p.count-1], horizon) < 0 {
				horizon = &part[p.count-1]
			}
		}
		rows = append(rows, part...)
	}
	migrating, seen := newCollector(m, r, p), map[string]bool{}
	for _, part := range parts {
		if !part.single {
			total += part.total
			include(part.rows)
		}
		for i := 0; part.single && i < len(part.rows) && m.spend(64) == nil; i++ {
			if next := &part.rows[i]; !seen[string(next.key)] {
				seen[string(next.key)] = true
				migrating.add(next)
			}
		}
	}
	include(migrating.best.items)
	rows = slices.DeleteFunc(rows, func(next row) bool { return horizon != nil && p.compare(&next, horizon) > 0 })
	slices.SortFunc(rows, compare)
	for i := range rows {
		m.hold(rows[i].size())
	}
	return rows, horizon, total + migrating.total
}
