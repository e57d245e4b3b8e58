package overlay

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
)

func overlayOf(t *testing.T, file string) *Overlay {
	cfg, err := config.Parse(file, t.TempDir(), func(*config.Values) {})
	require.NoError(t, err)
	o := New(cfg, shared.State{})
	o.node.Level = func() feature.Level { return feature.Latest }
	return o
}

func TestSharingCacheDatabasesSharesNoEviction(t *testing.T) {
	o, d := overlayOf(t, ""), shared.State{}.Edit()
	require.Empty(t, o.editSettings(d, []admin.Param{{Name: config.CacheDatabases, Value: "1"}}))
	require.Contains(t, o.editSettings(d, []admin.Param{{Name: config.MaxMemoryPolicy, Value: "allkeys-lru"}}), "needs maxmemory-policy noeviction")

	cache := overlayOf(t, "maxmemory-policy allkeys-lru")
	_, err := cache.applySettings(d.State, false)
	require.NoError(t, err)
	require.Equal(t, store.NoEviction, cache.cfg.Now().MaxMemoryPolicy)
	require.Equal(t, "1", cache.cfg.Value(config.CacheDatabases))
}

func TestEvictionSettingsChangeInOneStep(t *testing.T) {
	o, d := overlayOf(t, "maxmemory-policy allkeys-lru"), shared.State{}.Edit()
	require.Empty(t, o.editSettings(d, []admin.Param{
		{Name: "maxmemory", Value: "1mb"}, {Name: config.CacheDatabases, Value: "1"}, {Name: config.MaxMemoryPolicy, Value: "noeviction"},
	}))
	var protected []bool
	config.Watch(o.cfg, func(v *config.Values) *config.Values { return v }, func(v *config.Values) {
		protected = append(protected, !config.EvictionScope(v).Allows(0, true))
	})
	_, err := o.applySettings(d.State, false)
	require.NoError(t, err)
	require.Equal(t, []bool{true}, protected)
}
