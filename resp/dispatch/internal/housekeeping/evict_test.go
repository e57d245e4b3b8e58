//go:build !race && !arenacheck

package housekeeping

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/dispatch/internal/maxmemory"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/tracking"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

// evictingHost implements the methods that eviction calls. The test's goroutine owns it.
type evictingHost struct {
	Host
	store     *store.Store
	txn       store.Txn
	script    bool  // a script holds every locked stripe
	peakWaste int64 // the most resident bytes of the arena that held no data
}

func (h *evictingHost) EventLoop() *server.Loop          { return nil }
func (h *evictingHost) ScriptHolds(int) bool             { return h.script }
func (h *evictingHost) LockStripe(stripe int) *store.Txn { return h.TryStripe(stripe) }

func (h *evictingHost) TryStripe(stripe int) *store.Txn {
	if !h.txn.TryBeginStripe(h.store, 0, stripe) {
		return nil
	}
	return &h.txn
}

func (h *evictingHost) Evict(_ int, key []byte) (gone, allowed bool) {
	gone = h.txn.Evict(key)
	h.txn.End()
	k := h.store.Stats()
	h.peakWaste = max(h.peakWaste, k.MappedBytes-k.FreeBytes+k.DirtyBytes-k.UsedBytes)
	return gone, true
}

func TestLongEvictionFromOneHashTagReturnsMemoryAsItGoes(t *testing.T) {
	s, err := store.New(store.Options{Stripes: 64})
	require.NoError(t, err)
	defer s.Close()
	host := &evictingHost{store: s}
	txn := host.TryStripe(s.Stripe(s.Slot([]byte("{tag}"))))
	for i := range 250_000 {
		txn.SetString(fmt.Append(nil, "{tag}", i), make([]byte, 300), store.NoExpire)
	}
	txn.End()

	full, gates := s.UsedBytes(), new(gate.Word)
	zero, working := func() int64 { return 0 }, func() int64 { return full / 2 }
	limits := maxmemory.New(maxmemory.Inputs{Store: s, Gates: gates, Clock: zero, Other: working, Queries: working, State: zero, OverNs: new(stat.Counter)})
	limits.Set(maxmemory.Settings{MaxBytes: full, Policy: store.AllKeysRandom, Samples: 1, EvictFor: time.Hour})
	shared := New(Inputs{Store: s, Gates: gates, Limits: limits, Tracking: new(tracking.Table), Clock: zero, Worked: func(string, int64) {}})
	require.Equal(t, Fits, shared.NewEvictor(host).MakeRoom())
	require.LessOrEqual(t, s.UsedBytes(), full-working())
	require.Less(t, host.peakWaste, compactBurst+full/8)
}

func TestCompactionSkipsALockedStripeOnlyIfEvictionDoes(t *testing.T) {
	s, err := store.New(store.Options{Stripes: 64})
	require.NoError(t, err)
	defer s.Close()
	host, stripe := &evictingHost{store: s}, s.Stripe(s.Slot([]byte("key")))
	txn := host.TryStripe(stripe)
	txn.SetString([]byte("key"), []byte("persistent"), store.NoExpire)
	txn.End()
	var holder store.Txn
	require.True(t, holder.TryBeginStripe(s, 0, stripe))
	defer holder.End()
	limits := maxmemory.New(maxmemory.Inputs{Store: s, Gates: new(gate.Word)})
	e := New(Inputs{Store: s, Limits: limits}).NewEvictor(host)
	stripesPassed := func(policy store.Policy, freed int64) int {
		limits.Set(maxmemory.Settings{Policy: policy})
		e.compacted = stripe
		e.compactAfterEviction(freed)
		return e.compacted - stripe
	}

	require.Equal(t, 3, stripesPassed(store.VolatileLRU, 3*compactEvery), "the stripe has no evictable key")
	require.Zero(t, stripesPassed(store.AllKeysLRU, 3*compactEvery), "the stripe has all evictable keys")
	host.script = true
	require.Equal(t, 3, stripesPassed(store.AllKeysLRU, 0), "it has kept the work that was due")
}
