package rdb

import (
	"fmt"
	"math"

	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

// The versions of the time series module's type.
const (
	oldestSeriesVersion = 7
	seriesWithIgnore    = 8
	seriesWithNaN       = 9
)

// The layouts of chunks.
const (
	rawChunks        = 1
	compressedChunks = 2
)

var (
	seriesCodec  = codec{typ: value.TimeSeries, module: &seriesModule, header: appendSeriesHeader}
	seriesModule = moduleCodec{
		name: value.TimeSeries.String(), version: seriesWithNaN, read: readSeries,
		write: func(e *Encoder, v *Value) { writeSeries(e, value.SeriesOf(v.Object)) },
	}
)

// appendSeriesHeader appends the payload of a series without its samples.
func appendSeriesHeader(dst []byte, v *Value) []byte {
	full := value.SeriesOf(v.Object)
	s, o := value.NewSeries(full.Key, full.Settings)
	s.Labels, s.Source, s.HasSource, s.Rules = full.Labels, full.Source, full.HasSource, full.Rules
	e := Encoder{buf: append(dst, TypeModule2)}
	seriesModule.writeValue(&e, &Value{Object: o})
	return appendFooter(e.buf, len(dst))
}

// seriesReader implements series.Fields.
type seriesReader struct {
	moduleReader
	version int
	start   int64
}

func (r *seriesReader) Int(n *int64)     { *n = int64(r.uint()) }
func (r *seriesReader) Float(f *float64) { *f = r.double() }

// require reports whether reading can continue.
func (r *seriesReader) require(valid bool, part string) bool {
	if !valid && r.err == nil {
		r.err = r.d.Corrupt(r.start, "a time series has invalid %s", part)
	}
	return r.err == nil
}

func readSeries(d *Decoder, version int, v *Value) error {
	r := &seriesReader{moduleReader: moduleReader{d: d}, version: version, start: d.Offset()}
	if name := value.TimeSeries.String(); version < oldestSeriesVersion || version > seriesWithNaN { // Valkey's module has version 1
		reason := fmt.Sprintf("version %d of module type '%s' is not supported", version, name)
		return &UnsupportedError{Offset: r.start, Reason: reason, cause: ErrModuleValue, module: name}
	}
	s, o := value.NewSeries(string(r.string()), series.Settings{})
	s.Retention, s.ChunkBytes, s.Uncompressed = int64(r.uint()), int64(r.uint()), r.uint()&rawChunks != 0
	_, _, _ = r.uint(), r.double(), r.uint() // the last sample and the count follow from the chunks
	policy := r.uint()
	s.Policy, s.HasSource = series.Policy(policy), r.uint() != 0
	if s.HasSource {
		s.Source = string(r.string())
	}
	if version >= seriesWithIgnore {
		s.IgnoreTime, s.IgnoreValue = int64(r.uint()), r.double()
	}
	s.ChunkBytes = min(max(s.ChunkBytes&^7, series.MinChunkBytes), series.MaxChunkBytes) // old modules accepted any size
	r.require(s.Retention >= 0 && s.IgnoreTime >= 0 && policy <= uint64(series.AddUp), "settings")
	var labels, name []byte
	for n := r.uint(); n > 0 && r.err == nil; n-- {
		name = append(name[:0], r.string()...)
		labels = series.AppendLabel(labels, name, r.string())
	}
	s.Labels = series.Labels(labels)
	for n := r.uint(); n > 0 && r.err == nil; n-- {
		s.Rules = append(s.Rules, r.rule())
	}
	loader := series.Loader{Series: s}
	for n := r.uint(); n > 0 && r.err == nil; n-- {
		r.require(r.chunk(&loader) == nil, "samples")
		d.grown(o)
	}
	if r.err == nil {
		*v = Value{Type: value.TimeSeries, Encoding: value.Raw, Object: o}
	}
	return r.err
}

func (r *seriesReader) rule() (rule series.Rule) {
	rule.Destination = string(r.string()) // alone, because Go may convert the bytes after the other calls of a statement
	rule.Duration, rule.Alignment = int64(r.uint()), int64(r.uint())
	aggregator := r.uint()
	rule.Aggregator, rule.Open = series.Aggregator(aggregator), int64(r.uint())
	hasSamples := rule.Open != series.NoBucket
	if r.version >= seriesWithNaN {
		hasSamples = r.uint() != 0
	}
	validBuckets := rule.Duration > 0 && rule.Alignment >= 0 && rule.Open >= series.NoBucket
	if !r.require(validBuckets && aggregator > 0 && aggregator <= uint64(series.CountAll), "rules") {
		return rule
	}
	return rule.Exchange(r, hasSamples)
}

func (r *seriesReader) chunk(l *series.Loader) error {
	if l.Series.Uncompressed {
		_, count, _, data := r.uint(), r.uint(), r.uint(), r.string()
		if count > uint64(len(data)/series.RawSampleBytes) {
			return series.ErrDamaged
		}
		return l.Raw(data[:count*series.RawSampleBytes])
	}
	var c series.Chunk
	_, count, bitCount := r.uint(), r.uint(), r.uint()
	c.First.Value, c.First.Time = math.Float64frombits(r.uint()), int64(r.uint())
	_, _, _, _, _ = r.uint(), r.uint(), r.uint(), r.uint(), r.uint() // decoding yields the state after the last sample
	c.Count, c.Bits, c.Data = uint32(count), uint32(bitCount), r.string()
	if max(count, bitCount) > math.MaxUint32 {
		return series.ErrDamaged
	}
	return l.Compressed(c)
}

// seriesWriter implements series.Fields.
type seriesWriter struct{ *Encoder }

func (w seriesWriter) Int(n *int64)     { w.moduleUint(uint64(*n)) }
func (w seriesWriter) Float(f *float64) { w.moduleDouble(*f) }

func (w seriesWriter) flag(on bool) {
	if on {
		w.moduleUint(1)
	} else {
		w.moduleUint(0)
	}
}

func (w seriesWriter) name(s string) {
	w.text = append(w.text[:0], s...)
	w.moduleString(w.text)
}

func writeSeries(e *Encoder, s *series.Series) {
	w, layout := seriesWriter{e}, uint64(compressedChunks)
	if s.Uncompressed {
		layout = rawChunks
	}
	last, _ := s.Last()
	w.name(s.Key)
	e.moduleUints(uint64(s.Retention), uint64(s.ChunkBytes), layout, uint64(last.Time))
	e.moduleDouble(last.Value)
	e.moduleUints(uint64(s.Stored()), uint64(s.Policy))
	w.flag(s.HasSource)
	if s.HasSource {
		w.name(s.Source)
	}
	e.moduleUint(uint64(s.IgnoreTime))
	e.moduleDouble(s.IgnoreValue)
	e.moduleUint(uint64(s.Labels.Len()))
	for name, text := range s.Labels.All() {
		w.name(name)
		w.name(text)
	}
	e.moduleUint(uint64(len(s.Rules)))
	for _, r := range s.Rules {
		w.name(r.Destination)
		e.moduleUints(uint64(r.Duration), uint64(r.Alignment), uint64(r.Aggregator), uint64(r.Open))
		w.flag(r.HasSamples())
		r.Exchange(w, r.HasSamples())
	}
	w.chunks(s)
}

// chunks writes no spare room. Redis begins a new chunk when it appends.
func (w seriesWriter) chunks(s *series.Series) {
	chunks := s.Chunks()
	if len(chunks) == 0 { // Redis needs one chunk with room for a sample
		const noWindow = 32
		w.moduleUint(1)
		if s.Uncompressed {
			w.moduleUints(0, 0, series.MinChunkBytes)
		} else {
			w.moduleUints(series.MinChunkBytes, 0, 0, 0, 0, 0, 0, 0, noWindow, noWindow)
		}
		w.moduleString(make([]byte, series.MinChunkBytes))
		return
	}
	w.moduleUint(uint64(len(chunks)))
	var samples []series.Sample
	for i := range chunks {
		c := &chunks[i]
		if s.Uncompressed {
			samples, w.text = c.AppendSamples(samples[:0]), w.text[:0]
			for _, x := range samples {
				w.text = series.AppendRaw(w.text, x)
			}
			w.moduleUints(uint64(c.First.Time), uint64(c.Count), uint64(len(w.text)))
		} else {
			w.text = c.AppendData(w.text[:0])
			w.moduleUints(uint64(len(w.text)), uint64(c.Count), uint64(c.Bits), math.Float64bits(c.First.Value), uint64(c.First.Time))
			w.moduleUints(uint64(c.Time), uint64(c.Delta), c.Value, uint64(c.Leading), uint64(c.Trailing))
		}
		w.moduleString(w.text)
		w.maybeFlush()
	}
}
