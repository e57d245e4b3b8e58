package dictionary

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHexadecimalDigitsTakeHalfAByte(t *testing.T) {
	r, buf := rand.New(rand.NewPCG(3, 4)), new(Buffer)
	c := new(content).with([]byte("nothing that the values have"))
	for n := range 300 {
		digits := make([]byte, n)
		for i := range digits {
			digits[i] = "0123456789abcdef"[r.IntN(16)]
		}
		for _, around := range []string{"", "/", ":@`gAF\xb0\xe1"} {
			text := slices.Concat([]byte(around), digits, []byte(around), []byte("z")[:1-min(n, 1)])
			requireRoundTrip(t, c, c, buf, text)
			if n >= 32 && n <= 64 {
				require.Less(t, len(c.encode(nil, text, buf)), len(text)-n/4, "%s", text)
			}
		}
	}
}

func TestLiteralsTakeTheBitsOfTheirAlphabet(t *testing.T) {
	r, buf := rand.New(rand.NewPCG(5, 6)), new(Buffer)
	c := new(content).with([]byte("nothing that the values have"))
	for alphabet, symbols := range alphabets {
		require.Len(t, slices.Compact(slices.Sorted(slices.Values([]byte(symbols)))), 1<<symbolBits(alphabet))
		for n := 1; n < 300; n++ {
			text := make([]byte, n)
			for i := range text {
				text[i] = symbols[r.IntN(len(symbols))]
			}
			if n >= lengthEscape {
				require.LessOrEqual(t, len(appendLiteral(nil, text)), 4+(n*symbolBits(alphabet)+7)/8, "%s", text)
			}
			requireRoundTrip(t, c, c, buf, text)
			requireRoundTrip(t, c, c, buf, slices.Concat(text, c.text, text[:n/2], []byte{0}))
		}
	}
}

// FuzzAlways round-trips any bytes through a dictionary that has other bytes, as the tests that compress every value do.
func FuzzAlways(f *testing.F) {
	f.Add([]byte("first_name\x0b\x85Alice\x06"), []byte("\x8afirst_name\x0b00112233445566778899"))
	f.Add([]byte("12345678"), []byte("x"))
	f.Fuzz(func(t *testing.T, learned, text []byte) {
		if len(text) == 0 || len(text) > MaxLen || len(learned) < gramBytes || len(learned) > MaxLen {
			return
		}
		c, buf := new(content).with(learned), new(Buffer)
		requireRoundTrip(t, c, c, buf, text)
		codec := New()
		codec.Always = true
		codec.SetEnabled(true)
		require.Equal(t, text, codec.Decode(nil, codec.Compress(buf, nil, text)))
	})
}
