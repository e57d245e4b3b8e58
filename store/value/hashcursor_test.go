package value_test

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

func TestExpiresAtFromMatchesExpiresAt(t *testing.T) {
	for seed := range int64(40) {
		r, l := rand.New(rand.NewPCG(uint64(seed), 0)), value.DefaultLimits()
		name := func() []byte { return strconv.AppendInt(nil, r.Int64N(2+seed), 16) }
		e := value.NewHash(nil, &l)
		for range seed {
			e.SetExpiring(name(), name(), r.Int64N(6)*(seed%2))
		}
		encoding, payload, object := e.Result()
		h := value.HashOf(encoding, payload, object, 3)
		var cursor value.HashCursor
		for range 100 {
			field := name()
			want, exists := h.ExpiresAt(field)
			got, found := h.ExpiresAtFrom(&cursor, field)
			require.True(t, got == want && found == exists, "seed %d, field %s", seed, field)
		}
	}
}
