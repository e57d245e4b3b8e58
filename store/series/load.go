package series

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
)

// ErrDamaged reports stored samples that cannot be decoded.
var ErrDamaged = errors.New("the samples are damaged")

// RawSampleBytes is the size of a time and a value in an uncompressed chunk.
const RawSampleBytes = 16

// maxMisplaced bounds the samples of one series that a Loader moves to their place, because each takes the time of a whole chunk.
const maxMisplaced = 1024

// Loader appends the chunks of a file or a payload to a series, and keeps their boundaries. It accepts a few samples that are out
// of order, which Redis can write to the destination of a rule.
type Loader struct {
	Series    *Series
	misplaced int
}

// Compressed appends an encoded chunk, of which it needs only First, Count, Bits and Data.
func (l *Loader) Compressed(c Chunk) error {
	if uint64(c.Bits) > 8*uint64(len(c.Data)) || c.Bits > math.MaxInt32 || c.Count > c.Bits/2+1 {
		return ErrDamaged
	}
	padded, w := getWorkspace(), getWorkspace()
	defer w.release()
	c.Data = append(append(padded.data[:0], c.Data[:(c.Bits+7)/8]...), make([]byte, padding)...)
	if len(c.Data) <= 2*MaxChunkBytes {
		padded.data = c.Data
	}
	defer padded.release()
	for d := (decoder{chunk: &c}); d.Count < c.Count; {
		var ok bool
		w.samples, ok = d.read(w.samples[:0], maxChunkSamples, math.MaxInt64)
		if !ok {
			return ErrDamaged
		}
		if err := l.add(w); err != nil {
			return err
		}
	}
	return nil
}

// Raw appends an uncompressed chunk.
func (l *Loader) Raw(data []byte) error {
	if len(data)%RawSampleBytes != 0 {
		return ErrDamaged
	}
	w := getWorkspace()
	defer w.release()
	for part := range slices.Chunk(data, maxChunkSamples*RawSampleBytes) {
		w.samples = w.samples[:0]
		for pair := range slices.Chunk(part, RawSampleBytes) {
			w.samples = append(w.samples, RawSample(pair))
		}
		if err := l.add(w); err != nil {
			return err
		}
	}
	return nil
}

// add stores the samples of w.
func (l *Loader) add(w *workspace) error {
	s := l.Series
	newest := int64(-1)
	if last, exists := s.Last(); exists {
		newest = last.Time
	}
	var misplaced []Sample
	sorted := w.samples[:0]
	for _, x := range w.samples {
		if x.Time > newest {
			sorted, newest = append(sorted, x), x.Time
			continue
		}
		l.misplaced++
		if x.Time < 0 || l.misplaced > maxMisplaced {
			return ErrDamaged
		}
		misplaced = append(misplaced, x)
	}
	settings := s.Settings
	s.ChunkBytes = math.MaxInt32 // the chunk may be from before a change of the size
	chunks := s.build(nil, sorted, w)
	s.Settings = settings
	s.replace(len(s.chunks), len(s.chunks), chunks)
	for _, x := range misplaced {
		if err := s.insert(x, KeepLast); err != nil {
			return err
		}
	}
	return nil
}

// RawSample reads the first sample of uncompressed data.
func RawSample(data []byte) Sample {
	return Sample{int64(binary.LittleEndian.Uint64(data)), math.Float64frombits(binary.LittleEndian.Uint64(data[8:]))}
}

// AppendRaw appends a sample to uncompressed data.
func AppendRaw(dst []byte, x Sample) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, uint64(x.Time)), math.Float64bits(x.Value))
}

// packedHeaderBytes precede the data of a packed chunk: its first sample, and its numbers of samples and of bits.
const packedHeaderBytes = RawSampleBytes + 4 + 4

// AppendPacked appends the argument of TS.LOADCHUNK.
func (c *Chunk) AppendPacked(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(AppendRaw(dst, c.First), c.Count)
	return c.AppendData(binary.LittleEndian.AppendUint32(dst, c.Bits))
}

// LoadPacked appends the result of AppendPacked, whose samples must be newer than all others. It changes nothing after an error.
func (s *Series) LoadPacked(packed []byte) error {
	if len(packed) < packedHeaderBytes {
		return ErrDamaged
	}
	c := Chunk{First: RawSample(packed), Data: packed[packedHeaderBytes:]}
	c.Count, c.Bits = binary.LittleEndian.Uint32(packed[RawSampleBytes:]), binary.LittleEndian.Uint32(packed[RawSampleBytes+4:])
	if c.Count > maxChunkSamples {
		return ErrDamaged
	}
	l := Loader{Series: s, misplaced: maxMisplaced}
	return l.Compressed(c)
}
