package forwarding

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

// FuzzLinkContext checks that an accepted context is encoded as it arrived.
func FuzzLinkContext(f *testing.F) {
	word := func(x LinkContext) []byte {
		argv, _ := resp.Whole(x.Append(nil), nil, resp.Limits{MaxBulk: resp.DefaultMaxBulk})
		return argv[0]
	}
	f.Add(word(LinkContext{}))
	f.Add(word(LinkContext{Flags: LinkMulti | LinkSlot, Slot: 16383, DB: 15, Queued: 3, ElapsedMs: 1 << 40, User: "app", Addr: "[::1]:5", Name: "web"}))
	f.Add([]byte{0, 1})
	f.Fuzz(func(t *testing.T, in []byte) {
		var x LinkContext
		if addr, name, user, ok := x.parse(in); ok && isLinkContext([][]byte{in}) {
			x.Addr, x.Name, x.User = string(addr), string(name), string(user)
			require.Equal(t, in, word(x))
		}
	})
}
