package rdb

import (
	"hash/maphash"
	"os"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// The files in testdata/sketches are DUMP payloads of Redis 8.8 with RedisBloom 8.8.0, with the items "0" to "199":
//
//	bloom    BF.RESERVE 0.01 50, then BF.ADD
//	cuckoo   CF.RESERVE 64 EXPANSION 2, then CF.ADD, and CF.DEL of every third item
//	countmin CMS.INITBYDIM 20 3, then CMS.INCRBY by the item's number
//	topk     TOPK.RESERVE 4 30 2 1, then TOPK.INCRBY by the item's number modulo 7
//	tdigest  TDIGEST.CREATE COMPRESSION 20, then TDIGEST.ADD of the square of the item's number modulo 101
//	single   TDIGEST.CREATE, then TDIGEST.ADD 2.5 alone
var recordedSketches = []string{"bloom", "cuckoo", "countmin", "topk", "tdigest", "single"}

const recordedItems = 200

func recordedSketch(t testing.TB, name string) (payload []byte, s value.Sketch) {
	payload, err := os.ReadFile("testdata/sketches/" + name + ".dump")
	require.NoError(t, err)
	v, err := ParsePayload(payload, ReaderOptions{})
	require.NoError(t, err)
	return payload, (*value.Value)(&v).Sketch()
}

func sketchPayload(s value.Sketch) []byte {
	return AppendPayload(nil, &Value{Type: s.Type(), Encoding: value.Raw, Object: s}, WriterOptions{})
}

func sketchItem(i int) []byte { return strconv.AppendInt(nil, int64(i), 10) }

func TestSketchesHaveTheBytesOfRedis(t *testing.T) {
	b, c, m, k := new(value.BloomFilter), new(value.CuckooFilter), new(value.CountMinSketch), new(value.TopKSketch)
	require.NoError(t, b.Init(50, 0.01, 2, true, nil))
	require.NoError(t, c.Init(64, 2, 20, 2, nil))
	require.NoError(t, m.Init(20, 3, 0, nil))
	require.NoError(t, k.Init(4, 30, 2, 1, nil))
	for i := range recordedItems {
		item := sketchItem(i)
		if h := b.Hash(item); !b.Has(h) {
			require.NoError(t, b.Insert(h, nil))
		}
		_, err := c.Insert(c.Hash(item), nil)
		require.NoError(t, err)
		m.Add(item, int64(i))
		k.Add(nil, item, uint32(i%7))
	}
	for i := 0; i < recordedItems; i += 3 {
		c.Delete(c.Hash(sketchItem(i)))
	}
	_, digest := recordedSketch(t, "tdigest")
	for name, s := range map[string]value.Sketch{"bloom": b, "cuckoo": c, "countmin": m, "tdigest": digest} {
		want, _ := recordedSketch(t, name)
		got := sketchPayload(s)
		require.Equal(t, want[:len(want)-payloadFooter], got[:len(got)-payloadFooter], name)
	}
	_, list := recordedSketch(t, "topk") // its payload contains pointers
	k.SetDraws(0)
	require.Equal(t, sketchPayload(list), sketchPayload(k))
}

func TestImportedTDigestGivesTheAnswersOfRedis(t *testing.T) {
	_, s := recordedSketch(t, "tdigest")
	d := s.(*value.TDigestSketch).Distribution()
	require.Equal(t, []float64{2.7613636363636362, 50.429308959815046, 97}, []float64{d.Quantile(0.03), d.Quantile(0.5), d.Quantile(0.97)})
	require.Equal(t, []float64{0.005, 0.41299135310078783, 0.99}, []float64{d.CDF(0), d.CDF(40), d.CDF(100)})
	require.Equal(t, 45.628571428571426, d.TrimmedMean(0.1, 0.8))

	_, s = recordedSketch(t, "single")
	require.Equal(t, 2.5, s.(*value.TDigestSketch).Distribution().Quantile(0.5))
}

// fuzzBudget keeps fuzzed sketches small.
type fuzzBudget struct{}

func (fuzzBudget) MayAllocate(bytes int64) bool { return bytes < 1<<18 }

// exerciseSketch updates and queries s, and requires that its payload then loads as the same value.
func exerciseSketch(t *testing.T, s value.Sketch) {
	for i := range 20 {
		switch item := sketchItem(i); s := s.(type) {
		case *value.BloomFilter:
			if h := s.Hash(item); !s.Has(h) && s.Insert(h, fuzzBudget{}) == nil {
				require.True(t, s.Has(h))
			}
		case *value.CuckooFilter:
			h := s.Hash(item)
			if _, err := s.Insert(h, fuzzBudget{}); err == nil && i%8 == 0 {
				require.True(t, s.Delete(h))
			}
		case *value.CountMinSketch:
			require.Equal(t, s.Add(item, 1), s.Count(item))
			_ = s.Merge([]value.WeightedCountMin{{Sketch: &s.CountMin, Weight: 2}})
		case *value.TopKSketch:
			s.Add(nil, item, 2)
			s.Count(item)
		case *value.TDigestSketch:
			d := s.Distribution()
			d.CDF(d.Quantile(float64(i) / 19))
			d.TrimmedMean(0, 0.5)
			d.Release()
			_ = s.Add([]value.Centroid{{Mean: float64(i), Weight: 1}})
		}
	}
	loaded, err := ParsePayload(sketchPayload(s), ReaderOptions{})
	require.NoError(t, err)
	seed := maphash.MakeSeed()
	want, _ := (&value.Value{Type: s.Type(), Object: s}).Fingerprint(seed)
	got, _ := (*value.Value)(&loaded).Fingerprint(seed)
	require.Equal(t, want, got)
}

func FuzzSketchPayload(f *testing.F) {
	for _, name := range recordedSketches {
		payload, _ := recordedSketch(f, name)
		f.Add(payload[:len(payload)-payloadFooter])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		v, _ := ParsePayload(appendFooter(body[:len(body):len(body)], 0), ReaderOptions{})
		if s := (*value.Value)(&v).Sketch(); s != nil {
			exerciseSketch(t, s)
		}
	})
}

func FuzzSketchChunks(f *testing.F) {
	for kind, name := range recordedSketches[:5] {
		_, s := recordedSketch(f, name)
		for position, data := range s.Chunks() {
			f.Add(uint8(kind), s.Header(), position, append([]byte(nil), data...))
		}
	}
	f.Fuzz(func(t *testing.T, kind uint8, header []byte, position int64, data []byte) {
		s := []value.Sketch{
			new(value.BloomFilter), new(value.CuckooFilter), new(value.CountMinSketch), new(value.TopKSketch), new(value.TDigestSketch),
		}[kind%5]
		if s.LoadHeader(header, fuzzBudget{}) == nil {
			_ = s.LoadChunk(position, data)
			exerciseSketch(t, s)
		}
	})
}
