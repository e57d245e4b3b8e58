package snapshot

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
)

// In a full cache the data does not shrink: each new key makes the node evict one that the snapshot still needs.
func TestNewKeysWaitWhileEvictedKeysAreRetained(t *testing.T) {
	const limit, keys = 2 << 20, 2000
	payload := strings.Repeat("x", 10_000)
	s := newStore(t)
	for i := range keys {
		set(s, 0, fmt.Sprint("old", i), payload, store.NoExpire)
	}
	progress := requireExact(t, NewSource(s), limit, func(r *reading) {
		for i := range keys {
			waits := false
			update(s, 0, fmt.Sprint("new", i), func(x *store.Txn, key []byte) {
				waits = r.in.Throttling() && x.BurdensSnapshot(0, key)
				if !waits {
					x.SetString(key, []byte(payload), store.NoExpire)
				}
			})
			if waits {
				return
			}
			update(s, 0, fmt.Sprint("old", i), func(x *store.Txn, key []byte) { require.True(t, x.Evict(key)) })
		}
	})
	require.Less(t, progress.PreImageBytesPeak, int64(limit+limit/4))
}
