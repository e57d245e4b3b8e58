package sketch

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"sync"
	"unsafe"
)

const (
	centroidBytes = 16
	// maxWeight keeps every sum of weights exact in a float64, which is also how RDB stores it.
	maxWeight = 1 << 53
	// minUnsorted is the number of centroids that may always await sorting.
	minUnsorted = 32
)

// Centroid stands for Weight observations around Mean.
type Centroid struct{ Mean, Weight float64 }

// compareCentroids is for stable sorts: equal means stay in the order of their arrival, as in a digest that Redis has saved.
func compareCentroids(a, b Centroid) int { return cmp.Compare(a.Mean, b.Mean) }

// TDigest is a merging t-digest. It merges centroids only when it is full, whereas Redis also merges them before a read or a
// save. Its answers and its future therefore depend only on its sorted centroids, which RDB preserves.
type TDigest struct {
	pages
	state TDigestState
	// sorted is the number of leading centroids that are in order.
	sorted int
	// recent is the number of centroids after them that have weight 1 and are in order among themselves.
	recent int
	// ranks[i] is the weight of the first (i+1)*rankStride sorted centroids.
	ranks []float64
}

// TDigestState is the state of a t-digest apart from its centroids.
type TDigestState struct {
	Compression, Compressions uint64
	Min, Max                  float64
	Centroids                 int
	Weight                    float64
	// Unmerged counts the centroids that were added since the last merge or load. It is only a statistic.
	Unmerged       int
	UnmergedWeight float64
}

// Capacity is the largest number of centroids.
func (s TDigestState) Capacity() int { return 6*int(s.Compression) + 10 }

// Init makes a zero value an empty digest, which allocates memory as it fills. REQUIRES: 0 < compression <= MaxCompression.
func (t *TDigest) Init(compression uint64) {
	t.recent, t.ranks = 0, nil
	t.sorted, t.state = 0, TDigestState{Compression: compression, Min: math.MaxFloat64, Max: -math.MaxFloat64}
}

// Restore makes a zero value a digest that awaits its centroids from Append.
func (t *TDigest) Restore(compression, compressions uint64, lowest, highest float64) error {
	if compression == 0 || compression > MaxCompression {
		return ErrInvalid
	}
	t.state = TDigestState{Compression: compression, Compressions: compressions, Min: lowest, Max: highest}
	return nil
}

// State returns the parameters and counters.
func (t *TDigest) State() TDigestState { return t.state }

// Reset removes all observations.
func (t *TDigest) Reset() {
	t.resize(0)
	t.Init(t.state.Compression)
}

func (t *TDigest) put(i int, c Centroid) {
	if end := uint64(i+1) * centroidBytes; end > t.size {
		t.resize(min(max(end+end/2, 8*centroidBytes)/centroidBytes, uint64(t.state.Capacity())) * centroidBytes)
	}
	b := t.edit(uint64(i) * centroidBytes)
	le.PutUint64(b, math.Float64bits(c.Mean))
	le.PutUint64(b[8:], math.Float64bits(c.Weight))
}

func (t *TDigest) mean(i int) float64 {
	return math.Float64frombits(le.Uint64(t.view(uint64(i) * centroidBytes)))
}

func (t *TDigest) centroid(i int) Centroid { return centroidAt(t.view(uint64(i) * centroidBytes)) }

func centroidAt(b []byte) Centroid {
	return Centroid{math.Float64frombits(le.Uint64(b)), math.Float64frombits(le.Uint64(b[8:]))}
}

func appendCentroids(dst []Centroid, data []byte) []Centroid {
	for ; len(data) > 0; data = data[centroidBytes:] {
		dst = append(dst, centroidAt(data))
	}
	return dst
}

func (t *TDigest) push(c Centroid) {
	t.put(t.state.Centroids, c)
	t.state.Centroids++
	t.state.Weight += c.Weight
}

// Append adds stored centroids without merging any.
func (t *TDigest) Append(centroids []Centroid) error {
	room := maxWeight - t.state.Weight
	for _, c := range centroids {
		if c.Weight < 1 || c.Weight > room || c.Weight != math.Floor(c.Weight) || math.IsNaN(c.Mean) {
			return ErrInvalid
		}
		room -= c.Weight
	}
	if t.state.Centroids+len(centroids) > t.state.Capacity() {
		return ErrChunkSize
	}
	t.resize(max(t.size, uint64(t.Len()+len(centroids)*centroidBytes)))
	for _, c := range centroids {
		if t.sorted == t.state.Centroids && (t.sorted == 0 || t.mean(t.sorted-1) <= c.Mean) {
			t.sorted++
		}
		t.push(c)
		t.noteRank(t.sorted, t.state.Weight)
	}
	return nil
}

// Add adds centroids with positive, whole weights.
func (t *TDigest) Add(centroids []Centroid) error {
	s, room := &t.state, maxWeight-t.state.Weight
	for _, c := range centroids {
		room -= c.Weight
		if room < 0 {
			return ErrOverflow
		}
	}
	for _, c := range centroids {
		if s.Centroids >= s.Capacity()-1 {
			t.rewrite(true)
		}
		t.push(c)
		if c.Weight == 1 && t.sorted+t.recent == s.Centroids-1 && t.recent < maxRecent {
			t.insertRecent(c)
		}
		s.Min, s.Max = min(s.Min, c.Mean), max(s.Max, c.Mean)
		s.Unmerged++
		s.UnmergedWeight += c.Weight
	}
	// Leave a read little or nothing to sort.
	if n := s.Centroids - t.sorted; n > max(minUnsorted, t.sorted/16) || n > t.recent && n <= maxRecent {
		t.rewrite(false)
	}
	return nil
}

// Merge adds the observations of another digest.
func (t *TDigest) Merge(other *TDigest) error {
	d := other.Distribution()
	defer d.Release()
	return t.Add(d.Centroids)
}

// rewrite sorts the stored centroids, and optionally merges them.
func (t *TDigest) rewrite(merge bool) {
	d := t.Distribution()
	defer d.Release()
	s, centroids := &t.state, d.Centroids
	if merge {
		// One pass suffices for any digest that Add has built. Doubling the allowance guarantees room in a loaded one too.
		scale := float64(s.Compression) / (2 * math.Pi * s.Weight * ln(s.Weight))
		for ; len(centroids) >= s.Capacity()-1; scale /= 2 {
			centroids = mergeCentroids(centroids, s.Weight, scale)
		}
		slices.SortStableFunc(centroids, compareCentroids) // in case of rounding errors
		s.Centroids, s.Unmerged, s.UnmergedWeight = len(centroids), 0, 0
		s.Compressions++
	}
	t.sorted, t.recent, t.ranks = len(centroids), 0, t.ranks[:0]
	var weight float64
	for i, c := range centroids {
		t.put(i, c)
		weight += c.Weight
		t.noteRank(i+1, weight)
	}
}

// mergeCentroids combines neighbors in place, as long as weight*scale stays within q(1-q) at both ends of the result.
func mergeCentroids(in []Centroid, total, scale float64) []Centroid {
	allowance := func(rank float64) float64 { return rank / total * (1 - rank/total) }
	out, before := in[:1], 0.0
	for _, c := range in[1:] {
		last := &out[len(out)-1]
		weight := last.Weight + c.Weight
		if weight*scale > min(allowance(before), allowance(before+weight)) {
			before += last.Weight
			out = append(out, c)
			continue
		}
		mean := last.Mean + (c.Mean-last.Mean)*c.Weight/weight
		if math.IsInf(mean, 0) || math.IsNaN(mean) {
			mean = float64(last.Mean*(last.Weight/weight)) + float64(c.Mean*(c.Weight/weight))
		}
		if math.IsNaN(mean) {
			mean = 0
		}
		*last = Centroid{mean, weight}
	}
	return out
}

var distributions = sync.Pool{New: func() any { return new(Distribution) }}

// Distribution returns a sorted copy of the centroids, which the caller should release.
func (t *TDigest) Distribution() *Distribution {
	d := distributions.Get().(*Distribution)
	d.min, d.max, d.total, d.ranks = t.state.Min, t.state.Max, t.state.Weight, d.ranks[:0]
	all := d.Centroids[:0]
	for _, data := range t.Spans(0, uint64(t.Len())) {
		all = appendCentroids(all, data)
	}
	d.unsorted = append(d.unsorted[:0], all[t.sorted:]...)
	slices.SortStableFunc(d.unsorted, compareCentroids)
	for i, j := t.sorted-1, len(d.unsorted)-1; j >= 0; {
		if i >= 0 && compareCentroids(all[i], d.unsorted[j]) > 0 {
			all[i+j+1], i = all[i], i-1
		} else {
			all[i+j+1], j = d.unsorted[j], j-1
		}
	}
	d.Centroids = all
	return d
}

// Clone returns a copy that shares pages with t.
func (t *TDigest) Clone() TDigest {
	return TDigest{t.clone(), t.state, t.sorted, t.recent, slices.Clone(t.ranks)}
}

// Len implements Sketch.
func (t *TDigest) Len() int { return t.state.Centroids * centroidBytes }

// MemBytes implements Sketch.
func (t *TDigest) MemBytes() int64 {
	return t.memBytes() + 8*int64(cap(t.ranks)) + int64(unsafe.Sizeof(*t))
}

// Header implements Sketch.
func (t *TDigest) Header() []byte {
	s := &t.state
	return appendUint64s(nil, s.Compression, math.Float64bits(s.Min), math.Float64bits(s.Max), s.Compressions)
}

// LoadHeader implements Sketch.
func (t *TDigest) LoadHeader(header []byte, _ Budget) error {
	if len(header) != 4*8 {
		return ErrInvalid
	}
	f := fields(header)
	compression, lowest, highest := f.uint64(), f.float(), f.float()
	return t.Restore(compression, f.uint64(), lowest, highest)
}

// Chunks implements Sketch.
func (t *TDigest) Chunks() iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) { t.chunks(0, uint64(t.Len()), yield) }
}

// LoadChunk implements Sketch. The chunks must arrive in order.
func (t *TDigest) LoadChunk(position int64, data []byte) error {
	switch {
	case position != int64(t.Len()+len(data)+1):
		return ErrOffset
	case len(data)%centroidBytes != 0 || len(data) > t.state.Capacity()*centroidBytes:
		return ErrChunkSize
	}
	return t.Append(appendCentroids(nil, data))
}

// Digest implements Sketch. It omits the number of compressions, which a read changes in Redis.
func (t *TDigest) Digest(add func([]byte)) {
	d := t.Distribution()
	defer d.Release()
	add(t.Header()[:3*8])
	var data []byte
	for centroids := range slices.Chunk(d.Centroids, PageBytes/centroidBytes) {
		data = data[:0]
		for _, c := range centroids {
			data = appendUint64s(data, math.Float64bits(c.Mean), math.Float64bits(c.Weight))
		}
		add(data)
	}
}
