package store

import (
	"math/bits"
	"math/rand/v2"
	"strconv"

	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/value"
)

// A CompressionEstimator compresses all of the first estimateBytes, and then one value in estimateEvery. It looks at the first
// estimateNodes of a list or stream.
const (
	estimateBytes = 4 << 20
	estimateEvery = 32
	estimateNodes = 64
)

// CompressionEstimator predicts what value-compression saves on a sequence of values, for capacity checks. The zero value is ready.
// One goroutine owns it.
type CompressionEstimator struct {
	codec     *dictionary.Codec
	buf       dictionary.Buffer
	flattened []byte // scratch of wholeText
	bytes     int    // of the values that were tried
	// recent has decaying sums over those values, by the bit length of their size.
	recent [bits.UintSize]struct{ bytes, saved float64 }
}

// Saving returns about how many bytes less v takes in a store that compresses.
func (e *CompressionEstimator) Saving(v *value.Value) int64 {
	if nodes := segmented(value.Blocks(v.Object)); nodes != nil {
		var seen, seenBytes, allBytes, saved int64
		nodes.EachPendingNode(func(text []byte) {
			allBytes += int64(len(text))
			if seen < estimateNodes {
				seen, seenBytes, saved = seen+1, seenBytes+int64(len(text)), saved+e.textSaving(text)
			}
		})
		return int64(float64(allBytes) * float64(saved) / float64(max(seenBytes, 1)))
	}
	_, text := wholeText(&e.flattened, v)
	saved := e.textSaving(text)
	if saved == 0 {
		return 0
	}
	return saved + v.MemBytes() - int64(len(text)) // a table also loses its overhead
}

func (e *CompressionEstimator) textSaving(text []byte) int64 {
	n := len(text)
	if n < dictionary.MinLen || n > dictionary.MaxLen {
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
	if data := e.codec.Compress(&e.buf, key, text); data != nil {
		saved = n - len(data) // not released, because a dictionary grows with what it saves
	}
	const decay = 0.98
	e.bytes, recent.bytes, recent.saved = e.bytes+n, decay*recent.bytes+float64(n), decay*recent.saved+float64(saved)
	return int64(saved)
}

// FurtherSaving is Saving for a stored value. It is 0 for a compressed one, and for an edited string, which its next edit would expand.
func (e *CompressionEstimator) FurtherSaving(entry Entry) int64 {
	if entryFlags(entry.b)&flagCompressed != 0 || edited(entry.b) {
		return 0
	}
	v := entry.Value()
	return e.Saving(&v)
}

// EstimateCompression draws sampleRounds times sampleKeys keys from each stripe and database.
const sampleRounds, sampleKeys = 8, 16

// EstimateCompression returns about how many bytes of UsedBytes value-compression would free. It compresses a sample of about
// estimateBytes at most, and skips the stripes that are locked. It needs no Txn.
func (s *Store) EstimateCompression() int64 {
	var (
		t            Txn
		e            CompressionEstimator
		bytes, saved int64
		seen         = map[uint64]bool{} // by hash; a value that is drawn twice would match itself
	)
	for i := 0; i < sampleRounds*len(s.stripes) && e.bytes < estimateBytes; i++ {
		if !t.TryBeginStripe(s, 0, i%len(s.stripes)) {
			continue // later rounds try again, and each stripe has only an equal part in the sample
		}
		st := t.only
		for db := range s.databases {
			p := st.parts[s.spaces[db].Load()].Load()
			if p == nil || p.keys() == 0 {
				continue
			}
			for _, b := range st.sample(nil, int(min(sampleKeys, p.keys())), s.tablesOf(p), false, int(p.keys()), s.hiddenSlots.Load()) {
				if h := s.hash(entryKey(b)); !seen[h] && e.bytes < estimateBytes {
					entry := Entry{b, &t, st}
					seen[h], bytes, saved = true, bytes+entry.MemoryUsage(), saved+e.FurtherSaving(entry)
				}
			}
		}
		t.End()
	}
	return int64(float64(s.UsedBytes()) * float64(saved) / float64(max(bytes, 1)))
}
