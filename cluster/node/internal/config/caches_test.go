package config

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/store"
)

func TestCacheDatabasesAreValidated(t *testing.T) {
	c := newConfig(t.TempDir())
	for _, step := range []struct {
		words         []string
		refusal, list string
	}{
		{[]string{MaxMemoryPolicy, "volatile-lru"}, "", ""},
		{[]string{CacheDatabases, "1"}, "needs maxmemory-policy noeviction", ""},
		{[]string{CacheDatabases, "9 1 1", MaxMemoryPolicy, "noeviction"}, "", "1 9"},
		{[]string{MaxMemoryPolicy, "allkeys-lru"}, "needs maxmemory-policy noeviction", "1 9"},
		{[]string{CacheDatabases, "16"}, "the node's last database is 15", "1 9"},
		{[]string{CacheDatabases, "1,2"}, "must be database numbers", "1 9"},
		{[]string{CacheDatabases, "-1"}, "must be database numbers", "1 9"},
		{[]string{CacheDatabases, "4096"}, "must be database numbers", "1 9"},
		{[]string{cachePolicy, "volatile-lru"}, "must be one of", "1 9"},
		{[]string{MaxMemoryPolicy, "allkeys-lru", CacheDatabases, ""}, "", ""},
	} {
		var params []admin.Param
		for i := 0; i < len(step.words); i += 2 {
			params = append(params, admin.Param{Name: step.words[i], Value: step.words[i+1]})
		}
		refusal := string(c.Set(params, false, false))
		require.Contains(t, refusal, step.refusal, step.words)
		require.Equal(t, step.refusal == "", refusal == "", step.words)
		require.Equal(t, step.list, c.Value(CacheDatabases), step.words)
	}
	_, err := Parse("maxmemory-policy allkeys-lru\nmaxmemory-cache-databases 1", t.TempDir(), func(*Values) {})
	require.ErrorIs(t, err, errCachesWithPolicy)
}

func TestCacheDatabasesOverrideASharedPolicy(t *testing.T) {
	const file = "maxmemory-cache-databases 1 2\nmaxmemory-cache-policy allkeys-lfu\nmaxmemory-policy noeviction"
	want := store.EvictionScope{Policy: store.AllKeysLFU, Caches: store.DatabaseSet{}.With(1).With(2)}
	c, err := Parse(file, t.TempDir(), func(*Values) {})
	require.NoError(t, err)
	require.Empty(t, SetShared(c, []admin.Param{{Name: MaxMemoryPolicy, Value: "allkeys-lru"}}, false))
	require.Equal(t, want, EvictionScope(c.Now()))
	require.Equal(t, store.NoEviction, ReportedPolicy(c.Now()))
	require.Empty(t, c.Set([]admin.Param{{Name: "maxmemory", Value: "1gb"}}, false, false))
	require.Contains(t, c.Set([]admin.Param{{Name: CacheDatabases, Value: ""}}, false, false), errHiddenPolicy.Error())
	require.Contains(t, c.rewritten("", false), "maxmemory-policy noeviction\n")

	restarted, err := Parse(c.rewritten(file, false), t.TempDir(), func(*Values) {})
	require.NoError(t, err)
	require.Equal(t, want, EvictionScope(restarted.Now()))
}
