package store

import (
	"math/bits"
	"math/rand/v2"
	"strconv"

	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/value"
)

// A CompressionEstimator compresses all of the first estimateBytes, and then one value in estimateEvery.
const (
	estimateBytes = 4 << 20
	estimateEvery = 32
)

// CompressionEstimator predicts what value-compression saves on a sequence of values, for capacity checks. The zero value is ready.
// One goroutine owns it.
type CompressionEstimator struct {
	codec *dictionary.Codec
	buf   dictionary.Buffer
	bytes int // of the values that were tried
	// recent has decaying sums over those values, by the bit length of their size.
	recent [bits.UintSize]struct{ bytes, saved float64 }
}

// Saving returns about how many bytes less v takes in a store that compresses.
func (e *CompressionEstimator) Saving(v *value.Value) int64 {
	n := len(v.Payload)
	if v.Type != value.String || n < dictionary.MinLen || n > dictionary.MaxLen || accessedInParts(v.Payload) {
		return 0
	}
	recent := &e.recent[bits.Len(uint(n))]
	if e.bytes > estimateBytes && recent.bytes > 0 && rand.N(estimateEvery) != 0 {
		return int64(float64(n) * recent.saved / recent.bytes)
	}
	if e.codec == nil {
		e.codec = dictionary.New()
		e.codec.SetEnabled(true)
	}
	saved := 0
	key := strconv.AppendInt(nil, int64(e.bytes), 10) // differs for each value
	if data := e.codec.Compress(&e.buf, key, v.Payload); data != nil {
		saved = n - len(data) // not released, because a dictionary grows with what it saves
	}
	const decay = 0.98
	e.bytes, recent.bytes, recent.saved = e.bytes+n, decay*recent.bytes+float64(n), decay*recent.saved+float64(saved)
	return int64(saved)
}

// FurtherSaving is Saving for a stored value. It is 0 for a compressed string, and for an edited one, which its next edit would expand.
func (e *CompressionEstimator) FurtherSaving(entry Entry) int64 {
	if entryFlags(entry.b)&(flagCompressed|flagEdited) != 0 {
		return 0
	}
	v := entry.Value()
	return e.Saving(&v)
}
