package series

import (
	"errors"
	"math"
	"slices"
	"sort"
	"sync"
	"unsafe"
)

// The reasons why a series does not store a sample.
var (
	ErrTooOld    = errors.New("the sample is older than the retention period")
	ErrDuplicate = errors.New("the duplicate policy refuses the sample")
	ErrIgnored   = errors.New("the sample is too close to the newest one")
)

// Memory provides the blocks that hold the data of chunks.
type Memory interface {
	// Alloc returns a block of at least n bytes with arbitrary content.
	Alloc(n int) []byte
	Free(block []byte)
	// Shared reports whether a clone may read the block, which must then not be written.
	Shared(block []byte) bool
}

// Series is one time series. The boundaries and the bits of its chunks depend only on its writes, so all copies free the same
// samples at the end of the retention period.
type Series struct {
	Settings
	// Key is the name under which the series is stored, and Labels are its labels. Index.Add must follow a change of either.
	Key    string
	Labels Labels
	// Source and Rules are the two ends of compaction rules. A rule is in force only while its destination names the source too.
	Source    string
	HasSource bool
	Rules     []Rule

	memory  Memory
	chunks  []Chunk // in the order of time; none is empty
	samples int     // in chunks, including those that the retention period hides
	// beforeLast is the state of the last chunk without its last sample, if Count is not 0. A counter overwrites that sample often.
	beforeLast State
	listing    *Listing // nil unless an Index has the series
}

// Init prepares an empty series.
func (s *Series) Init(m Memory, settings Settings) { *s = Series{Settings: settings, memory: m} }

// CloneTo makes clone a copy that shares the blocks. Its Memory must report them as shared, and so must that of s from now on.
func (s *Series) CloneTo(clone *Series, m Memory) {
	*clone = *s
	clone.memory, clone.listing = m, nil
	clone.chunks, clone.Rules = slices.Clone(s.chunks), slices.Clone(s.Rules)
}

// Chunks returns the chunks. The caller may only replace a Data by a copy.
func (s *Series) Chunks() []Chunk { return s.chunks }

// Stored returns the number of samples, including those that the retention period hides.
func (s *Series) Stored() int { return s.samples }

// HeapBytes is the memory of s without its blocks and its listing.
func (s *Series) HeapBytes() int64 {
	n := int(unsafe.Sizeof(*s)) + len(s.Key) + len(s.Labels) + len(s.Source) + cap(s.chunks)*int(unsafe.Sizeof(Chunk{}))
	for i := range s.Rules {
		n += int(unsafe.Sizeof(Rule{})) + len(s.Rules[i].Destination)
	}
	return int64(n)
}

// Last returns the newest sample, or a zero one and false.
func (s *Series) Last() (Sample, bool) {
	if len(s.chunks) == 0 {
		return Sample{}, false
	}
	return s.chunks[len(s.chunks)-1].last(), true
}

// Horizon returns the earliest time within the retention period.
func (s *Series) Horizon() int64 {
	if s.Retention == 0 {
		return 0
	}
	last, _ := s.Last()
	return max(last.Time-s.Retention, 0)
}

// Retained returns the number of samples within the retention period, and the time of the first.
func (s *Series) Retained() (count int, first int64) {
	horizon := s.Horizon()
	at := s.chunkEndingFrom(horizon)
	if at == len(s.chunks) {
		return 0, 0
	}
	count = s.samples
	for i := range at {
		count -= int(s.chunks[i].Count)
	}
	w := getWorkspace()
	defer w.release()
	w.samples = s.chunks[at].appendUntil(w.samples[:0], horizon)
	hidden := firstFrom(w.samples, horizon)
	return count - hidden, w.samples[hidden].Time
}

// chunkEndingFrom returns the index of the first chunk that has a sample at or after a time.
func (s *Series) chunkEndingFrom(time int64) int {
	return sort.Search(len(s.chunks), func(i int) bool { return s.chunks[i].Time >= time })
}

// chunksStartingBy returns the number of chunks that have a sample at or before a time.
func (s *Series) chunksStartingBy(time int64) int {
	return sort.Search(len(s.chunks), func(i int) bool { return s.chunks[i].First.Time > time })
}

func firstFrom(samples []Sample, time int64) int {
	return sort.Search(len(samples), func(i int) bool { return samples[i].Time >= time })
}

func firstAfter(samples []Sample, time int64) int {
	return sort.Search(len(samples), func(i int) bool { return samples[i].Time > time })
}

// Add stores a sample and applies the rules. It changes nothing if it returns an error.
func (s *Series) Add(x Sample, policy Policy, d Destinations) error {
	last, exists := s.Last()
	near := x.Time >= last.Time && x.Time-last.Time <= s.IgnoreTime && math.Abs(x.Value-last.Value) <= s.IgnoreValue
	if exists && near && policy == KeepLast {
		return ErrIgnored
	}
	if err := s.put(x, policy); err != nil {
		return err
	}
	for i := range s.Rules {
		if exists && x.Time <= last.Time {
			s.Rules[i].revise(s, x.Time, d)
		} else {
			s.Rules[i].advance(x, d)
		}
	}
	return nil
}

// put stores a sample without the rules.
func (s *Series) put(x Sample, policy Policy) error {
	if math.IsNaN(x.Value) {
		x.Value = math.Float64frombits(quietNaN)
	}
	last, exists := s.Last()
	switch {
	case !exists || x.Time > last.Time:
		s.append(x)
		return nil
	case x.Time < s.Horizon():
		return ErrTooOld
	}
	return s.insert(x, policy)
}

// quietNaN is the one NaN that a series stores.
const quietNaN = 0x7ff8 << 48

// fits reports whether a chunk may have a state.
func (s *Series) fits(state *State) bool {
	// A large chunk leaves room for its padding and the header of its block, because the next size of block would be much larger.
	const large, overhead = 1024, 2 * padding
	limit := s.ChunkBytes
	switch {
	case state.Count > maxChunkSamples:
		return false
	case s.Uncompressed:
		return int64(state.Count)*RawSampleBytes <= limit
	case limit >= large:
		limit -= overhead
	}
	return int64(state.Bits) <= 8*limit
}

// append stores a sample that is newer than all others. When it begins a chunk, it frees the chunks beyond the retention period.
func (s *Series) append(x Sample) {
	s.samples++
	if n := len(s.chunks); n > 0 {
		var sample code
		c := &s.chunks[n-1]
		c.encode(x, &sample)
		if s.fits(&sample.after) {
			s.beforeLast = c.State
			s.extend(c, &sample)
			return
		}
		if used := bytesFor(c.Bits); used < len(c.Data)-len(c.Data)/8 {
			s.move(c, used)
		}
		s.replace(0, s.chunkEndingFrom(s.Horizon()), nil)
	}
	s.reserve(1)
	s.chunks, s.beforeLast = append(s.chunks, newChunk(x)), State{}
}

// reserve makes room for n more chunks. It leaves less spare room than append would.
func (s *Series) reserve(n int) {
	if needed := len(s.chunks) + n; needed > cap(s.chunks) {
		s.chunks = append(make([]Chunk, 0, needed+needed/16), s.chunks...)
	}
}

// extend writes a sample to the last chunk, whose block grows by doubling.
func (s *Series) extend(c *Chunk, sample *code) {
	const firstBlock = 56
	switch needed := bytesFor(sample.after.Bits); {
	case needed > len(c.Data):
		s.move(c, max(needed, min(max(2*len(c.Data), firstBlock), int(s.ChunkBytes)-padding)))
	case s.memory.Shared(c.Data):
		s.move(c, len(c.Data))
	}
	c.write(sample)
}

// move gives a chunk a new block of at least size bytes.
func (s *Series) move(c *Chunk, size int) {
	old := c.Data
	c.Data = s.memory.Alloc(size)
	copy(c.Data, old)
	if old != nil {
		s.memory.Free(old)
	}
}

// insert stores a sample that is not newer than all others.
func (s *Series) insert(x Sample, policy Policy) error {
	at := max(s.chunksStartingBy(x.Time)-1, 0)
	c := &s.chunks[at]
	if at == len(s.chunks)-1 && x.Time == c.Time && s.beforeLast.Count > 0 {
		value, ok := policy.resolve(c.last().Value, x.Value)
		if !ok {
			return ErrDuplicate
		}
		var sample code
		s.beforeLast.encode(Sample{x.Time, value}, &sample)
		if s.fits(&sample.after) {
			c.State = s.beforeLast
			s.extend(c, &sample)
			return nil
		}
	}
	w := getWorkspace()
	defer w.release()
	w.samples = c.AppendSamples(w.samples[:0])
	if i := firstFrom(w.samples, x.Time); i == len(w.samples) || w.samples[i].Time != x.Time {
		w.samples = slices.Insert(w.samples, i, x)
	} else if value, ok := policy.resolve(w.samples[i].Value, x.Value); ok {
		w.samples[i].Value = value
	} else {
		return ErrDuplicate
	}
	s.replace(at, at+1, s.build(nil, w.samples, w))
	return nil
}

// build appends the chunks for sorted samples: one if they fit, and otherwise those of each half, so that later insertions fit too.
func (s *Series) build(dst []Chunk, samples []Sample, w *workspace) []Chunk {
	if len(samples) == 0 {
		return dst
	}
	const maxSampleBytes = 19
	w.data = slices.Grow(w.data[:0], maxSampleBytes*len(samples)+padding)
	c := newChunk(samples[0])
	c.Data = w.data[:cap(w.data)]
	var sample code
	for _, x := range samples[1:] {
		c.encode(x, &sample)
		if !s.fits(&sample.after) {
			half := len(samples) / 2
			return s.build(s.build(dst, samples[:half], w), samples[half:], w)
		}
		c.write(&sample)
	}
	encoded := c.Data[:bytesFor(c.Bits)]
	c.Data = s.memory.Alloc(len(encoded))
	copy(c.Data, encoded)
	return append(dst, c)
}

// replace puts new chunks in the place of chunks[from:to].
func (s *Series) replace(from, to int, with []Chunk) {
	for i := from; i < to; i++ {
		s.samples -= int(s.chunks[i].Count)
		if s.chunks[i].Data != nil {
			s.memory.Free(s.chunks[i].Data)
		}
	}
	for i := range with {
		s.samples += int(with[i].Count)
	}
	if to == len(s.chunks) {
		s.beforeLast = State{}
	}
	s.reserve(len(with) - (to - from))
	s.chunks = slices.Replace(s.chunks, from, to, with...)
	if len(s.chunks) < cap(s.chunks)/4 {
		s.chunks = slices.Clone(s.chunks)
	}
}

// Delete removes the samples between two times, inclusive, applies the rules, and returns the number of samples.
func (s *Series) Delete(from, to int64, d Destinations) int {
	last, _ := s.Last()
	n := s.remove(from, to)
	for i := range s.Rules {
		s.Rules[i].deleted(s, from, to, last.Time, d)
	}
	return n
}

// remove is Delete without the rules.
func (s *Series) remove(from, to int64) int {
	first, end := s.chunkEndingFrom(from), s.chunksStartingBy(to)
	if from > to || first >= end {
		return 0
	}
	w := getWorkspace()
	defer w.release()
	w.samples = s.chunks[first].AppendSamples(w.samples[:0])
	if end-1 > first {
		w.samples = s.chunks[end-1].AppendSamples(w.samples)
	}
	w.samples = slices.Delete(w.samples, firstFrom(w.samples, from), firstAfter(w.samples, to))
	before := s.samples
	s.replace(first, end, s.build(nil, w.samples, w))
	return before - s.samples
}

// workspace is memory for one decoded chunk and one encoded chunk.
type workspace struct {
	samples []Sample
	data    []byte
}

var workspaces = sync.Pool{New: func() any { return new(workspace) }}

func getWorkspace() *workspace { return workspaces.Get().(*workspace) }
func (w *workspace) release()  { workspaces.Put(w) }
