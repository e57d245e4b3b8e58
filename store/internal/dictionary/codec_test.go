package dictionary

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireRoundTrip bypasses the check in Compress, which would hide a wrong block.
func requireRoundTrip(t *testing.T, encoder, decoder *content, buf *Buffer, text []byte) {
	got := make([]byte, len(text))
	decoder.decode(got, encoder.encode(nil, text, buf))
	require.True(t, bytes.Equal(text, got))
}

// FuzzCodec trains a codec on variations of the input.
func FuzzCodec(f *testing.F) {
	f.Add([]byte(`{"user":"someone","roles":["reader","writer"],"locale":"en-GB","active":true}`), uint16(0))
	f.Add([]byte("sha:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08 id:0123456789aBCDEF012345678"), uint16(0))
	f.Add([]byte("abc"), uint16(MaxLen-6))
	f.Fuzz(func(t *testing.T, base []byte, padding uint16) {
		c, buf := New(), new(Buffer)
		c.SetEnabled(true)
		for i := range 50 {
			cut, key := i*7%(len(base)+1), fmt.Append(nil, i)
			text := slices.Concat(base[:cut], key, make([]byte, padding), base[cut:])
			if data := c.Compress(buf, key, text); data != nil {
				got := make([]byte, Len(data))
				c.Decompress(got, data)
				require.Equal(t, text, got)
				c.Release(data)
			}
			if learned := c.learner.current.Load().content.Load(); learned.text != nil && len(text) <= MaxLen {
				requireRoundTrip(t, learned, learned, buf, text)
			}
		}
		c.SetEnabled(false)
		require.Zero(t, c.Bytes())
	})
}

// Each value is encoded with a version whose table may already point beyond its text, as happens beside a concurrent learner.
func TestLaterVersionsDecodeRandomBlocks(t *testing.T) {
	r, buf := rand.New(rand.NewPCG(1, 2)), new(Buffer)
	for c := new(content).with(letters(r, MinLen)); len(c.text) < maxContentBytes-MaxLen; {
		text, length := letters(r, 1), MinLen<<r.IntN(11)
		for len(text) < length {
			n := 1 + r.IntN(1<<r.IntN(11))
			source := [][]byte{c.text, c.text[len(c.text)-MinLen:], text, letters(r, n), make([]byte, n)}[r.IntN(5)]
			source = source[r.IntN(2)*r.IntN(len(source)):]
			text = append(text, source[:min(n, len(source), length-len(text))]...)
		}
		next := c.with(text)
		requireRoundTrip(t, c, next, buf, text)
		requireRoundTrip(t, next, next, buf, text)
		c = next
	}
}

func TestLearningResumesAfterIncompressibleData(t *testing.T) {
	k, noise, text := newKeyspace(), rand.NewChaCha8([32]byte{}), make([]byte, 400)
	for key := range 2 * sampleEvery * maxFailures {
		_, _ = noise.Read(text)
		require.Equal(t, len(text), k.set(key, text))
	}
	require.Zero(t, k.count.Load())
	for key := 0; k.set(key, text) == len(text); key++ {
		_, _ = noise.Read(text[:50])
		require.Less(t, key, 2000)
	}
}

func TestRewritingKeysTeachesNothing(t *testing.T) {
	k := newKeyspace()
	for i := range 1000 {
		k.set(i%10, letters(rand.New(rand.NewPCG(uint64(i%10), 0)), 400))
	}
	require.Zero(t, k.count.Load())
}

func TestDictionaryIsBounded(t *testing.T) {
	k, r := newKeyspace(), rand.New(rand.NewPCG(1, 2))
	for kind := range 2 * maxContentBytes / MaxLen {
		text := letters(r, MaxLen)
		for i := range 12 {
			k.set(12*kind+i, text)
		}
	}
	require.Greater(t, k.Bytes(), int64(2*maxContentBytes))
	require.Less(t, k.Bytes(), int64(4*maxContentBytes+1<<20))
}

func TestDictionaryIsReplacedAfterTurnover(t *testing.T) {
	k, r := newKeyspace(), rand.New(rand.NewPCG(1, 2))
	var values [][]byte
	for header := letters(r, 1000); len(values) < 1000; {
		values = append(values, slices.Concat(header, letters(r, 2000)))
	}
	k.fill(values)
	first := k.learner.current.Load()
	for round := 0; first.refs.Load() > 0; round++ {
		require.Less(t, k.fill(values), 2.6e6)
		require.Less(t, round, 30)
	}
	require.EqualValues(t, 1, k.count.Load())
}

func TestDrainThresholdRisesWithTheData(t *testing.T) {
	c := New()
	c.register().content.Store(&content{text: make([]byte, drainBytes)})
	require.False(t, c.Drain(10e9))
	require.True(t, c.Drain(1000))
}

func TestAuditKeepsDictionariesThatTheirValuesNeed(t *testing.T) {
	k, r := newKeyspace(), rand.New(rand.NewPCG(1, 2))
	for generation := range drainCount {
		header := letters(r, 1000)
		for i := range 300 {
			k.set(300*generation+i, slices.Concat(header, letters(r, 20)))
		}
		k.learner.restart(k.Codec)
	}
	pass := func() (total int) {
		for _, data := range k.data {
			if data != nil {
				move, work := k.ShouldMove(&k.buf, data)
				require.False(t, move)
				total += work
			}
		}
		return total
	}
	require.True(t, k.Drain(0))
	require.Positive(t, pass())
	require.False(t, k.Drain(0))
	require.Zero(t, pass(), "each dictionary gets one audit")
}

func TestACodecThatIsOffFindsTheDictionaryOfAValue(t *testing.T) {
	k, r := newKeyspace(), rand.New(rand.NewPCG(1, 2))
	var texts [][]byte
	for range 3 {
		k.SetEnabled(true)
		for _, text := range (shape{values: 300, fields: 12, nameBytes: 40}).generate(r) {
			k.set(len(texts), text)
			texts = append(texts, text)
		}
		k.SetEnabled(false)
	}
	for key := 299; key < len(texts); key += 300 {
		own, _ := k.split(k.data[key])
		for d := range k.all {
			require.Equal(t, d == own, d != k.plain && d.suits(len(texts[key]), len(d.encode(&k.buf, texts[key]))))
		}
		k.Decode(nil, k.data[key])
		require.EqualValues(t, own.id, k.lastDecoded.Load())
		k.Decode(nil, k.data[(key+300)%len(texts)]) // as if another loop had interfered
		require.LessOrEqual(t, k.set(key, texts[key]), len(texts[key])/2)
	}
}
