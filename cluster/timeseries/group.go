package timeseries

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"sort"
	"unsafe"

	"github.com/sextantdb/sextant/store/series"
)

// This file computes GROUPBY. A shard folds the series of a group into one cell for each time, and sends their records without rows.
// It sends the rows of a series whose times the others lack, because a row is smaller than a cell. The entry node reduces both forms.

// cellsLabels are the labels of a record that has the cells of a group, whose name is its key. No series has such labels.
const cellsLabels = "\x00"

// cell is the partial result of a group at one time. It is sent as four 64-bit numbers.
type cell struct {
	time int64
	series.Partial
}

const cellBytes = int(unsafe.Sizeof(cell{}))

func (x cell) appendTo(dst []byte) []byte {
	for _, word := range [...]uint64{uint64(x.time), uint64(x.Count), math.Float64bits(x.State[0]), math.Float64bits(x.State[1])} {
		dst = binary.LittleEndian.AppendUint64(dst, word)
	}
	return dst
}

func cellIn(b []byte) cell {
	word := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8*i:]) }
	return cell{int64(word(0)), series.Partial{Count: int64(word(1)), State: [2]float64{math.Float64frombits(word(2)), math.Float64frombits(word(3))}}}
}

// order compares two times as the query sorts them.
func (q *Query) order(a, b int64) int {
	if q.rows.Reverse {
		return cmp.Compare(b, a)
	}
	return cmp.Compare(a, b)
}

// group is what a collector keeps of the series with one value of the label.
type group struct {
	cells []cell // in the order of the query
	// waiting is the record of the last series that was not folded, whose rows begin at waitingRows. It joins the result later, because
	// the next series may share its times.
	waiting     []byte
	waitingRows int
}

// groupBytes is the memory of a group and of its entry in the collector's map.
const groupBytes = int64(unsafe.Sizeof(group{})) + 32

// maxMovesPerRow bounds the cells that move when a series adds its times.
const maxMovesPerRow = 8

// fold moves the rows of the result's last record to the cells of their group if that saves memory. The record begins at start, and
// its rows at rowsStart.
func (c *collector) fold(name string, start, rowsStart int) error {
	g := c.groups[name]
	var before int64
	if g == nil {
		g = new(group)
		c.groups[name] = g
	} else {
		before = g.bytes(name)
	}
	rows := c.result[rowsStart:]
	switch {
	case c.foldIfSmaller(g, rows):
		c.dropRows(rowsStart)
	case c.resemblesWaiting(g, rows):
		c.addRows(g, rows, c.missingTimes(g.cells, rows))
		c.dropRows(rowsStart)
		if c.foldIfSmaller(g, g.waiting[g.waitingRows:]) {
			c.result = append(c.result, g.waiting[:g.waitingRows]...)
			c.dropRows(len(c.result))
			g.waiting, g.waitingRows = nil, 0
		}
	default:
		record := slices.Clone(c.result[start:])
		c.result = append(c.result[:start], g.waiting...)
		g.waiting, g.waitingRows = record, rowsStart-start
	}
	return c.Reserve(g.bytes(name) - before)
}

func (g *group) bytes(name string) int64 {
	return groupBytes + int64(len(name)+cap(g.cells)*cellBytes+cap(g.waiting))
}

// dropRows removes the rows of the result's last record.
func (c *collector) dropRows(rowsStart int) {
	c.result = c.result[:rowsStart]
	c.endPart(rowsStart - lengthBytes)
}

// mayInsert reports whether a series has enough rows to pay for moving the cells.
func (g *group) mayInsert(rows []byte) bool {
	return len(g.cells) <= maxMovesPerRow*len(rows)/series.RawSampleBytes
}

// foldIfSmaller adds rows to the cells, unless the new cells would take more memory than the rows.
func (c *collector) foldIfSmaller(g *group, rows []byte) bool {
	if sameTimes(g.cells, rows) {
		for i := range g.cells {
			g.cells[i].Add(c.reducer, series.RawSample(rows[i*series.RawSampleBytes:]).Value)
		}
		return true
	}
	missing := c.missingTimes(g.cells, rows)
	if missing*cellBytes > len(rows) || missing > 0 && !g.mayInsert(rows) {
		return false
	}
	c.addRows(g, rows, missing)
	return true
}

// resemblesWaiting reports whether the waiting series has at least half of the times of rows, so that further series are likely to.
func (c *collector) resemblesWaiting(g *group, rows []byte) bool {
	return g.mayInsert(rows) && 2*c.sharedTimes(g.waiting[g.waitingRows:], rows) >= len(rows)/series.RawSampleBytes
}

// addRows adds rows, of which the given number have no cell yet.
func (c *collector) addRows(g *group, rows []byte, missing int) {
	if missing > 0 {
		g.cells = c.insertTimes(g.cells, rows, missing)
		c.work += len(g.cells)
	}
	for at := 0; len(rows) > 0; rows = rows[series.RawSampleBytes:] {
		x := series.RawSample(rows)
		at, _ = c.seek(g.cells, at, x.Time)
		g.cells[at].Add(c.reducer, x.Value)
		at++
	}
}

// sameTimes reports whether there is exactly one row for each cell, as with the buckets of a fleet.
func sameTimes(cells []cell, rows []byte) bool {
	if len(rows) != len(cells)*series.RawSampleBytes {
		return false
	}
	for i := range cells {
		if cells[i].time != series.RawSample(rows[i*series.RawSampleBytes:]).Time {
			return false
		}
	}
	return true
}

// seek returns the position of a time in cells[from:], which is usually from.
func (q *Query) seek(cells []cell, from int, time int64) (at int, found bool) {
	if from < len(cells) && cells[from].time == time {
		return from, true
	}
	at = from + sort.Search(len(cells)-from, func(i int) bool { return q.order(cells[from+i].time, time) >= 0 })
	return at, at < len(cells) && cells[at].time == time
}

// missingTimes counts the rows that have no cell.
func (q *Query) missingTimes(cells []cell, rows []byte) (missing int) {
	for at := 0; len(rows) > 0; rows = rows[series.RawSampleBytes:] {
		var found bool
		at, found = q.seek(cells, at, series.RawSample(rows).Time)
		if found {
			at++
		} else {
			missing++
		}
	}
	return missing
}

// sharedTimes counts the times that two series both have.
func (q *Query) sharedTimes(a, b []byte) (shared int) {
	for len(a) > 0 && len(b) > 0 {
		order := q.order(series.RawSample(a).Time, series.RawSample(b).Time)
		if order == 0 {
			shared++
		}
		if order <= 0 {
			a = a[series.RawSampleBytes:]
		}
		if order >= 0 {
			b = b[series.RawSampleBytes:]
		}
	}
	return shared
}

// insertTimes adds an empty cell for each of the missing rows. It merges from the end, in place.
func (q *Query) insertTimes(cells []cell, rows []byte, missing int) []cell {
	old := len(cells)
	cells = slices.Grow(cells, missing)[:old+missing]
	for next := len(cells); next > old; {
		time := series.RawSample(rows[len(rows)-series.RawSampleBytes:]).Time
		order := 1
		if old > 0 {
			order = q.order(time, cells[old-1].time)
		}
		next--
		if order > 0 {
			cells[next] = cell{time: time}
		} else {
			old--
			cells[next] = cells[old]
		}
		if order >= 0 {
			rows = rows[:len(rows)-series.RawSampleBytes]
		}
	}
	return cells
}

// appendGroups ends the result with the waiting records and those of the cells.
func (c *collector) appendGroups() error {
	for name, g := range c.groups {
		c.result = append(c.result, g.waiting...)
		if len(g.cells) > 0 {
			c.result = appendPart(appendPart(c.result, name), cellsLabels)
			result := binary.LittleEndian.AppendUint32(c.result, uint32(len(g.cells)*cellBytes))
			for _, x := range g.cells {
				result = x.appendTo(result)
			}
			c.result = result
		}
		delete(c.groups, name)
		if err := cmp.Or(c.Reserve(-g.bytes(name)), c.count()); err != nil {
			return err
		}
	}
	return nil
}

func (x *record) hasCells() bool { return bytes.Equal(x.labels, []byte(cellsLabels)) }

// reduction has the rows and the cells of one group from all shards, in the order of the query.
type reduction struct {
	*Query
	samples []series.Sample
	cells   []cell
}

// newReduction takes as many bytes as the records have in their rows.
func (q *Query) newReduction(members, folded []*record) *reduction {
	r := &reduction{Query: q}
	r.samples = make([]series.Sample, 0, rowBytesOf(members)/series.RawSampleBytes)
	for _, x := range members {
		for row := range slices.Chunk(x.rows, series.RawSampleBytes) {
			r.samples = append(r.samples, series.RawSample(row))
		}
	}
	r.cells = make([]cell, 0, rowBytesOf(folded)/cellBytes)
	for _, x := range folded {
		for b := range slices.Chunk(x.rows, cellBytes) {
			r.cells = append(r.cells, cellIn(b))
		}
	}
	// The order of additions must not depend on which shard has answered first.
	slices.SortFunc(r.samples, func(a, b series.Sample) int {
		if a.Time != b.Time {
			return q.order(a.Time, b.Time)
		}
		return cmp.Compare(a.Value, b.Value)
	})
	slices.SortFunc(r.cells, func(a, b cell) int { return cmp.Or(q.order(a.time, b.time), slices.Compare(a.State[:], b.State[:])) })
	return r
}

func rowBytesOf(records []*record) (n int) {
	for _, x := range records {
		n += len(x.rows)
	}
	return n
}

// all yields one cell for each time. The first rows of a group derive from the first rows of its members, so the shards could apply COUNT.
func (r *reduction) all() iter.Seq[cell] {
	return func(yield func(cell) bool) {
		samples, cells := r.samples, r.cells
		for left := cmp.Or(r.rows.Limit, math.MaxInt64); left > 0 && len(samples)+len(cells) > 0; left-- {
			var x cell
			if len(cells) == 0 || len(samples) > 0 && r.order(samples[0].Time, cells[0].time) < 0 {
				x.time = samples[0].Time
			} else {
				x.time = cells[0].time
			}
			for ; len(samples) > 0 && samples[0].Time == x.time; samples = samples[1:] {
				x.Add(r.reducer, samples[0].Value)
			}
			for ; len(cells) > 0 && cells[0].time == x.time; cells = cells[1:] {
				x.Merge(r.reducer, cells[0].Partial)
			}
			if !yield(x) {
				return
			}
		}
	}
}
