package value

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSetExpiringEqualsSetAndSetExpiry(t *testing.T) {
	r, limits := rand.New(rand.NewPCG(1, 2)), &Limits{HashEntries: 12, HashValue: 64}
	for range 200 {
		got, want := NewHash(nil, limits), NewHash(nil, limits)
		for now := int64(1); want.Compact(); now++ {
			got.now, want.now = now, now
			field, val, at := []byte(strconv.Itoa(r.IntN(16))), []byte(strconv.Itoa(r.Int())), now+r.Int64N(8)
			if r.IntN(5) == 0 {
				at = 0
			}
			got.SetExpiring(field, val, at)
			want.Set(field, val)
			want.SetExpiry(field, at)
			require.Equal(t, want.p, got.p)
			require.Equal(t, want.Compact(), got.Compact())
		}
	}
}
