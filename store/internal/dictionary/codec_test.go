package dictionary

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzCodec trains a codec on variations of the input.
func FuzzCodec(f *testing.F) {
	f.Add([]byte(`{"user":"someone","roles":["reader","writer"],"locale":"en-GB","active":true}`), uint16(0))
	f.Add([]byte("abc"), uint16(MaxLen-6))
	f.Fuzz(func(t *testing.T, base []byte, padding uint16) {
		c, buf := New(), new(Buffer)
		c.SetEnabled(true)
		for i := range 2 * min(batchSamples, batchBytes/min(int(padding)+1, sampleBytes)) {
			cut := i * 7 % (len(base) + 1)
			text := slices.Concat(base[:cut], fmt.Append(nil, i), make([]byte, padding), base[cut:])
			if data := c.Compress(buf, text); data != nil {
				got := make([]byte, Len(data))
				c.Decompress(got, data)
				require.Equal(t, text, got)
				c.Release(data)
			}
		}
		c.SetEnabled(false)
		require.Zero(t, c.Bytes())
	})
}

func TestLearningResumesAfterIncompressibleData(t *testing.T) {
	c, buf, noise, text := New(), new(Buffer), rand.NewChaCha8([32]byte{}), make([]byte, 400)
	c.SetEnabled(true)
	for range 1000 {
		_, _ = noise.Read(text)
		require.Nil(t, c.Compress(buf, text))
	}
	require.True(t, c.learners[1].incompressible.Load())
	for i := 0; c.Compress(buf, text) == nil; i++ {
		_, _ = noise.Read(text[:50])
		require.Less(t, i, 20_000)
	}
}

func TestLongIncompressibleValuesGetFewTrials(t *testing.T) {
	c, noise, text, trials := New(), rand.NewChaCha8([32]byte{}), make([]byte, sampleBytes), 0
	c.SetEnabled(true)
	l := &c.learners[sizeClasses-1]
	for range 16 * batchBytes / sampleBytes {
		_, _ = noise.Read(text)
		if l.observe(c, text, len(text)); len(l.samples) == 0 && l.steady == 0 {
			trials++
		}
	}
	require.Equal(t, 2, trials)
}

func TestDrainThresholdRisesWithTheData(t *testing.T) {
	c := New()
	for range drainBatch {
		d := &dictionary{size: 1}
		require.True(t, c.register(d))
		d.current.Store(false)
	}
	require.False(t, c.Drain(10e9))
	require.True(t, c.Drain(1000))
}
