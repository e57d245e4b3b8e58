package hnsw

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

// Quantization is the way in which a set stores components. The numbers are those of the RDB format.
type Quantization uint8

// The values of Quantization.
const (
	Float32 Quantization = iota
	Int8
	Binary
)

// String is the name that VINFO reports.
func (q Quantization) String() string { return [...]string{"f32", "int8", "bin"}[q] }

// int8Peak is the Int8 value of the component with the largest magnitude.
const int8Peak = 127

// record is a stored vector: the components of the unit vector, padded with zeros for the kernels, and two floats.
type record []byte

const recordTrailer = 8

func (r record) norm() float32 { return floatAt(r[len(r)-recordTrailer:], 0) }
func (r record) peak() float32 { return floatAt(r[len(r)-recordTrailer:], 1) }

func (r record) setTrailer(norm, peak float32) {
	putFloat(r[len(r)-recordTrailer:], 0, norm)
	putFloat(r[len(r)-recordTrailer:], 1, peak)
}

// Stored is a vector in the form that Redis stores and VEMB RAW returns.
type Stored struct {
	Components []byte  // of the unit vector
	Norm       float32 // the original length
	Peak       float32 // the largest magnitude in the unit vector; 0 unless the quantization is Int8
}

func (c Config) componentBytes() int {
	return [...]int{Float32: 4 * c.Dim, Int8: c.Dim, Binary: (c.Dim + 63) / 64 * 8}[c.Quantization]
}

func (c Config) recordBytes() int {
	if c.Quantization == Binary {
		return c.componentBytes() + recordTrailer
	}
	return (c.componentBytes()+laneBytes-1)/laneBytes*laneBytes + recordTrailer
}

// Stored returns the vector of an element. It is valid until the set changes.
func (s *Set) Stored(id ID) Stored {
	r := s.record(id)
	return Stored{r[:s.componentBytes()], r.norm(), r.peak()}
}

// Norm returns the length of v, which is not finite if a component is not or if the squares overflow.
func Norm(v []float32) float32 {
	var sum float32
	for ; len(v) >= 4; v = v[4:] { // in this order, the result has the same bits as in Redis
		sum += float32(v[0]*v[0]) + float32(v[1]*v[1]) + float32(v[2]*v[2]) + float32(v[3]*v[3])
	}
	for _, x := range v {
		sum += float32(x * x)
	}
	return float32(math.Sqrt(float64(sum)))
}

// encode normalizes and quantizes v with the rounding of Redis, and reuses the memory of r.
func (c Config) encode(r record, v []float32) record {
	r = slices.Grow(r[:0], c.recordBytes())[:c.recordBytes()]
	clear(r)
	norm, peak := Norm(v), float32(0)
	if norm == 0 {
		norm = 1
	}
	switch c.Quantization {
	case Float32:
		for i, x := range v {
			putFloat(r, i, x/norm)
		}
	case Int8:
		for _, x := range v {
			x = max(x, -x)
			if x > peak {
				peak = x
			}
		}
		peak /= norm
		if !(peak > 0) {
			peak = 0
			break
		}
		scale := int8Peak / peak
		for i, x := range v {
			if q := float64(float32(x / norm * scale)); math.Abs(q) < int8Peak+0.5 { // not NaN
				r[i] = byte(int8(q + math.Copysign(0.5, q)))
			}
		}
	case Binary:
		for i, x := range v {
			if x/norm > 0 {
				r[i/8] |= 1 << (i % 8)
			}
		}
	}
	r.setTrailer(norm, peak)
	return r
}

// Vector returns an approximation of the vector that was added, after projection. A Binary set keeps only the signs.
func (s *Set) Vector(id ID) []float32 {
	r, v := s.record(id), make([]float32, s.Dim)
	for i := range v {
		switch s.Quantization {
		case Float32:
			v[i] = floatAt(r, i) * r.norm()
		case Int8:
			v[i] = float32(int8(r[i])) * r.peak() / int8Peak * r.norm()
		case Binary:
			v[i] = float32(r[i/8]>>(i%8)&1)*2 - 1
		}
	}
	return v
}

// AppendRow appends a row of the projection matrix as little-endian floats. Unless the set stores the row, it is that of a
// Hadamard matrix, which Redis 8.8 uses too.
func (s *Set) AppendRow(dst []byte, row int) []byte {
	if row < len(s.rows) && s.rows[row] != nil {
		return append(dst, s.rows[row].Bytes()...)
	}
	scale := math.Float32bits(s.defaultEntry())
	for column := range s.InputDim {
		dst = binary.LittleEndian.AppendUint32(dst, scale|uint32(bits.OnesCount(uint(row&column)))<<31)
	}
	return dst
}

// SetProjection gives a new set its matrix, row by row. It stores nothing if that is the default matrix.
func (s *Set) SetProjection(matrix []byte) error {
	if len(matrix) != s.MatrixBytes() {
		return errProjection
	}
	var standard []byte
	for row, rowBytes := 0, 4*s.InputDim; row < s.Dim; row++ {
		standard = s.AppendRow(standard[:0], row)
		if !slices.Equal(standard, matrix[row*rowBytes:][:rowBytes]) {
			s.storeRows(0, matrix)
			break
		}
	}
	return nil
}

// storeRows replaces the rows from index at on.
func (s *Set) storeRows(at int, rows []byte) {
	for row := range slices.Chunk(rows, 4*s.InputDim) {
		for len(s.rows) <= at {
			s.rows = append(s.rows, nil)
		}
		if old := s.rows[at]; old != nil {
			s.owner.Free(old)
		}
		s.rows[at] = s.owner.Store(row)
		at++
	}
}

// Project reduces a vector of InputDim components to Dim.
func (s *Set) Project(v []float32) []float32 {
	if len(s.rows) == 0 {
		return s.projectByDefault(v)
	}
	out := make([]float32, s.Dim)
	var row []byte
	for i := range out {
		row = s.AppendRow(row[:0], i)
		var sum float32
		for j, x := range v {
			sum += float32(x * floatAt(row, j))
		}
		out[i] = sum
	}
	return out
}

// projectByDefault gives the same bits as the general case. The entries differ only in sign, and four consecutive rows have a fixed
// pattern of relative signs, so it sums four rows at a time.
func (s *Set) projectByDefault(v []float32) []float32 {
	out, scale := make([]float32, 0, s.Dim+3), s.defaultEntry()
	for row := 0; row < s.Dim; row += 4 {
		var a, b, c, d float32
		for column, x := range v {
			term := math.Float32bits(float32(x*scale)) ^ uint32(bits.OnesCount(uint(row&column)))<<31
			bit0, bit1 := uint32(column)<<31, uint32(column>>1)<<31
			a += math.Float32frombits(term)
			b += math.Float32frombits(term ^ bit0)
			c += math.Float32frombits(term ^ bit1)
			d += math.Float32frombits(term ^ bit0 ^ bit1)
		}
		out = append(out, a, b, c, d)
	}
	return out[:s.Dim]
}

// defaultEntry is the magnitude of all entries of the default matrix.
func (c Config) defaultEntry() float32 { return float32(1 / math.Sqrt(float64(c.InputDim))) }
