package store_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

func TestAStripeKnowsOfItsCompactionRules(t *testing.T) {
	key := []byte("series")
	mayHaveRules := func(s *store.Store) (may bool) {
		all(s, 0, func(x *store.Txn) { may = x.MayHaveRules(s.Slot(key)) })
		return may
	}
	for end, link := range map[string]func(*series.Series){
		"source":      func(s *series.Series) { s.Rules = []series.Rule{{Destination: "other"}} },
		"destination": func(s *series.Series) { s.Source, s.HasSource = "other", true },
	} {
		edited := open(t)
		plain, object := value.NewSeries(string(key), series.Settings{})
		all(edited, 0, func(x *store.Txn) { x.SetObject(key, object, store.NoExpire) })
		require.False(t, mayHaveRules(edited))
		all(edited, 0, func(x *store.Txn) {
			x.Edit(key)
			link(plain)
		})
		require.True(t, mayHaveRules(edited), "an edit makes it a %s", end)

		loaded := open(t)
		linked, object := value.NewSeries(string(key), series.Settings{})
		link(linked)
		all(loaded, 0, func(x *store.Txn) { x.SetObject(key, object, store.NoExpire) })
		require.True(t, mayHaveRules(loaded), "it is loaded as a %s", end)
	}
}
