package ft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/x448/float16"

	"github.com/sextantdb/sextant/store/value"
)

// The types of a vector's components, in the order of componentNames.
const (
	typeFloat32 = iota
	typeFloat64
	typeFloat16
	typeBFloat16
	typeInt8
	typeUint8
)

// The metrics, in the order of metricNames.
const (
	metricL2 = iota
	metricIP
	metricCosine
)

var (
	componentNames = []string{"FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"}
	componentBytes = []int{4, 8, 2, 2, 1, 1}
	metricNames    = []string{"L2", "IP", "COSINE"}
)

type vectorOptions struct {
	graph                        bool
	component, dim, metric       int
	m, buildEffort, searchEffort int
	epsilon                      float64
}

func parseVectorOptions(a *arguments) vectorOptions {
	const maxM, maxBuildEffort = 512, 4096
	if a.accept("SVS-VAMANA") {
		a.fail(Unsupported(a.option))
	}
	o := vectorOptions{graph: a.choice("FLAT", "HNSW") == 1, component: -1, metric: -1, m: 16, buildEffort: 200, searchEffort: 10}
	a.each(a.list(), func() {
		switch a.keyword() {
		case "TYPE":
			o.component = a.choice(componentNames...)
		case "DIM":
			o.dim = a.integer(1, MaxDimensions)
		case "DISTANCE_METRIC":
			o.metric = a.choice(metricNames...)
		case "M":
			o.m = a.integer(1, maxM)
		case "EF_CONSTRUCTION":
			o.buildEffort = a.integer(1, maxBuildEffort)
		case "EF_RUNTIME":
			o.searchEffort = a.integer(1, MaxResults)
		case "EPSILON":
			o.epsilon = a.float(0, math.MaxFloat64)
		case "INITIAL_CAP", "BLOCK_SIZE": // memory is allocated as needed
			a.float(0, math.MaxFloat64)
		default:
			a.unknown()
		}
	})
	if o.component < 0 || o.metric < 0 || o.dim == 0 {
		a.fail(errors.New("Missing mandatory parameter: a vector field needs TYPE, DIM and DISTANCE_METRIC"))
	}
	return o
}

// at returns a component of a blob.
func (o *vectorOptions) at(blob []byte, i int) float64 {
	switch o.component {
	case typeFloat32:
		return float32At(blob, i)
	case typeFloat64:
		return math.Float64frombits(binary.LittleEndian.Uint64(blob[8*i:]))
	case typeFloat16:
		return float64(float16.Frombits(binary.LittleEndian.Uint16(blob[2*i:])).Float32())
	case typeBFloat16:
		return float64(math.Float32frombits(uint32(binary.LittleEndian.Uint16(blob[2*i:])) << 16))
	case typeInt8:
		return float64(int8(blob[i]))
	case typeUint8:
		return float64(blob[i])
	}
	panic("ft: unknown component type")
}

func float32At(blob []byte, i int) float64 {
	return float64(math.Float32frombits(binary.LittleEndian.Uint32(blob[4*i:])))
}

func decodeVector[F float32 | float64](o *vectorOptions, dst []F, blob []byte) []F {
	dst = slices.Grow(dst[:0], o.dim)[:o.dim]
	if o.component == typeFloat32 {
		for i := range dst {
			dst[i] = F(math.Float32frombits(binary.LittleEndian.Uint32(blob[4*i : 4*i+4])))
		}
		return dst
	}
	for i := range dst {
		dst[i] = F(o.at(blob, i))
	}
	return dst
}

func (o *vectorOptions) check(blob []byte) error {
	if want := o.dim * componentBytes[o.component]; len(blob) != want {
		return fmt.Errorf("vector blob size (%d) does not match index's expected size (%d)", len(blob), want)
	}
	for i := range o.dim {
		if o.component == typeFloat32 && blob[4*i+3]&0x7f != 0x7f { // the exponent is not the greatest
			continue
		}
		if !(math.Abs(o.at(blob, i)) <= math.MaxFloat32) {
			return errors.New("vector has a component that is not a finite 32-bit number")
		}
	}
	return nil
}

func (o *vectorOptions) fromJSON(array value.JSONNode) ([]byte, error) {
	if array.Len() != o.dim {
		return nil, fmt.Errorf("Invalid vector length. Expected %d, got %d", o.dim, array.Len())
	}
	size := componentBytes[o.component]
	blob := make([]byte, 0, o.dim*size+8)
	for it := array.Entries(0); it.Next(); {
		if !isJSONNumber(it.Value) {
			return nil, fmt.Errorf("Invalid vector element at index %d", len(blob)/size)
		}
		f := it.Value.Float()
		word := uint64(math.Float32bits(float32(f)))
		switch o.component {
		case typeFloat64:
			word = math.Float64bits(f)
		case typeFloat16:
			word = uint64(float16.Fromfloat32(float32(f)).Bits())
		case typeBFloat16:
			word = (word + 0x7fff + word>>16&1) >> 16 // rounds to even
		case typeInt8:
			word = uint64(int64(min(max(f, math.MinInt8), math.MaxInt8)))
		case typeUint8:
			word = uint64(min(max(f, 0), math.MaxUint8))
		}
		blob = binary.LittleEndian.AppendUint64(blob, word)[:len(blob)+size]
	}
	return blob, nil
}

// distance is the exact distance that a client sees.
func (o *vectorOptions) distance(a, b []float64) (d float64) {
	b = b[:len(a)]
	if o.metric == metricL2 {
		i := 0
		for ; i+3 < len(a); i += 4 { // shortens the chain of dependent additions
			x, y := (*[4]float64)(a[i:i+4]), (*[4]float64)(b[i:i+4])
			d += (square(x[0]-y[0]) + square(x[1]-y[1])) + (square(x[2]-y[2]) + square(x[3]-y[3]))
		}
		for ; i < len(a); i++ {
			d += square(a[i] - b[i])
		}
	} else {
		var ab, aa, bb float64
		for i, x := range a {
			ab, aa, bb = ab+float64(x*b[i]), aa+float64(x*x), bb+float64(b[i]*b[i])
		}
		d = 1 - ab
		if o.metric == metricCosine && aa*bb > 0 {
			d = max(1-ab/math.Sqrt(aa*bb), 0)
		}
	}
	if o.component == typeFloat64 {
		return d
	}
	return float64(float32(d))
}

// distanceToBlob is distance for a stored vector. It adds in the same order, and decodes the usual ones as it goes.
func (o *vectorOptions) distanceToBlob(a []float64, blob []byte, scratch *[]float64) (d float64) {
	if o.component != typeFloat32 || o.metric != metricL2 || o.dim%4 != 0 {
		*scratch = decodeVector(o, *scratch, blob)
		return o.distance(a, *scratch)
	}
	for ; len(a) >= 4 && len(blob) >= 16; a, blob = a[4:], blob[16:] {
		d += (square(a[0]-float32At(blob, 0)) + square(a[1]-float32At(blob, 1))) + (square(a[2]-float32At(blob, 2)) + square(a[3]-float32At(blob, 3)))
	}
	return float64(float32(d))
}

func square(x float64) float64 { return float64(x * x) }
