package resp

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIntegersAreFormattedAsStrconvDoes(t *testing.T) {
	numbers := []uint64{math.MaxUint64, 1 << 63}
	for _, p := range powersOfTen {
		numbers = append(numbers, p-1, p, p+1, 10*p-1, -p)
	}
	r := rand.New(rand.NewPCG(1, 2))
	for i := range uint64(10_000) { // every group of four digits, in both halves of a word
		numbers = append(numbers, i*10_001, r.Uint64()>>r.IntN(64))
	}
	for _, n := range numbers {
		require.Equal(t, "x"+strconv.FormatUint(n, 10), string(appendUint([]byte("x"), n)))
		require.Equal(t, ":"+strconv.FormatInt(int64(n), 10)+"\r\n", string(appendHeader(nil, ':', int64(n))))
	}
}
