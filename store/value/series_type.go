package value

import (
	"encoding/binary"
	"math"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/series"
)

var seriesDescriptor = descriptor{
	TypeInfo:   TypeInfo{Name: "TSDB-TYPE", View: infoView("TS.INFO")},
	operations: seriesType{},
	redisType:  redisModuleType,
}

// seriesObject keeps the chunks of a series in the pool.
type seriesObject struct {
	owner  pool.Owner
	series series.Series
}

// NewSeries returns an empty time series, and the Object that a key holds for it.
func NewSeries(key string, settings series.Settings) (*series.Series, Object) {
	o := new(seriesObject)
	o.series.Init(o, settings)
	o.series.Key = key
	return &o.series, o
}

// SeriesOf returns the time series of an Object, or nil if o is nil or has another type.
func SeriesOf(o Object) *series.Series {
	if s, ok := o.(*seriesObject); ok {
		return &s.series
	}
	return nil
}

func (*seriesObject) Type() Type           { return TimeSeries }
func (*seriesObject) Encoding() Encoding   { return Raw }
func (o *seriesObject) Len() int           { return o.series.Stored() }
func (o *seriesObject) Owner() *pool.Owner { return &o.owner }

func (o *seriesObject) MemBytes() int64 {
	return o.owner.Bytes() + o.series.HeapBytes() + int64(unsafe.Sizeof(o.owner))
}

func (o *seriesObject) Clone() Object {
	pool.Renew(o)
	clone := &seriesObject{owner: o.owner.Clone()}
	o.series.CloneTo(&clone.series, clone)
	return clone
}

func (o *seriesObject) Alloc(n int) []byte       { return o.owner.Alloc(pool.Room(n)).Bytes() }
func (o *seriesObject) Free(block []byte)        { o.owner.Free(pool.Of(block)) }
func (o *seriesObject) Shared(block []byte) bool { return o.owner.Shared(pool.Of(block)) }

// Walk implements pool.Collection. The cursor is the index of a chunk.
func (o *seriesObject) Walk(cursor uint64, v *pool.Visitor) uint64 {
	chunks := o.series.Chunks()
	for i := cursor; i < uint64(len(chunks)); i++ {
		if v.Spent() {
			return i
		}
		if chunks[i].Data == nil {
			continue
		}
		if moved := v.VisitBytes(chunks[i].Data); moved != nil {
			chunks[i].Data = moved
		}
	}
	return 0
}

type seriesType struct{}

func (seriesType) compactLen(Encoding, []byte) int { return 0 } // a series is never a payload
func (seriesType) blocks(o Object) pool.Collection { return o.(*seriesObject) }
func (seriesType) repack(o Object) Object          { return o }

// digest omits the samples that the retention period hides, because Redis frees them at other times.
func (seriesType) digest(v *Value, d digester) {
	s, numbers := SeriesOf(v.Object), &digestFields{d: d}
	numbers.ints(s.Retention, s.ChunkBytes, s.IgnoreTime, int64(s.Policy))
	numbers.Float(&s.IgnoreValue)
	d.add([]byte(s.Encoding()))
	d.add([]byte(s.Labels))
	for x := range s.All() {
		numbers.buf = series.AppendRaw(numbers.buf[:0], x)
		d.add(numbers.buf)
	}
	if !d.exact() {
		return
	}
	for key := range s.Links() {
		d.add([]byte(key))
	}
	for _, r := range s.Rules {
		numbers.ints(r.Duration, r.Alignment, int64(r.Aggregator), r.Open)
		r.Exchange(numbers, r.HasSamples())
	}
}

// digestFields is the series.Fields of a digester.
type digestFields struct {
	d   digester
	buf []byte
}

func (f *digestFields) Int(n *int64)     { f.ints(*n) }
func (f *digestFields) Float(x *float64) { f.ints(int64(math.Float64bits(*x))) }

func (f *digestFields) ints(numbers ...int64) {
	for _, n := range numbers {
		f.buf = binary.LittleEndian.AppendUint64(f.buf[:0], uint64(n))
		f.d.add(f.buf)
	}
}

func (seriesType) rebuild(v *Value, e *CommandEncoder) {
	if e.restoreSmall(v) {
		return
	}
	e.restoreHeader(v)
	chunks := SeriesOf(v.Object).Chunks()
	for i := 0; i < len(chunks) && e.err == nil; i++ {
		e.begin("TS.LOADCHUNK")
		e.extend(chunks[i].AppendPacked(e.buf))
		e.parts = int(chunks[i].Count)
		e.flush()
	}
}
