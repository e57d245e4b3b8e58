package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLoadModule(t *testing.T) {
	for args, problem := range map[string]string{
		"./modules/redisjson/rejson.so":     "",
		"/opt/ReJSON.Linux-x86_64.2.8.4.so": "",
		"libjson.so":                        "",
		"libvalkey_bloom.so":                "",
		"redisearch.so":                     "",
		"libsearch.so":                      "",
		"/redisbloom/redisgears.so":         "Modules are not supported",
		"jsonschema.so":                     "Modules are not supported",
		"redisbloom.so port 1":              "unknown module argument",
		"redisbloom.so ERROR_RATE":          "wrong number",
		"redisbloom.so ERROR_RATE nan":      "above 0 and below 1",
	} {
		if _, err := Load([]string{conf(t, "loadmodule "+args)}, t.TempDir(), nil); problem == "" {
			require.NoError(t, err, args)
		} else {
			require.ErrorContains(t, err, problem, args)
		}
	}
}

func TestRewriteReplacesModuleArguments(t *testing.T) {
	path := conf(t, "loadmodule redisbloom.so INITIAL_SIZE 400 ERROR_RATE 0.5")
	c := load(t, path)
	require.EqualValues(t, 400, c.Now().Filters.BloomCapacity)
	require.Equal(t, "0.25", c.Value("bf-error-rate"))
	require.NoError(t, set(c, "bf-initial-size", "100"))
	require.Empty(t, c.Rewrite())
	require.Equal(t, c.Now().Filters, load(t, path).Now().Filters)
}
