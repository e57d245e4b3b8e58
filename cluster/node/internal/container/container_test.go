package container

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func enterImage(t *testing.T) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "REDIS_") || strings.HasPrefix(name, "VALKEY_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv(modeEnv, "image")
}

func TestAPasswordVariableKeepsProtectedMode(t *testing.T) {
	enterImage(t)
	for _, c := range []struct {
		variable, value, flags string
		protected, warned      bool
	}{
		{"REDIS_PASSWORD", "secret", "", true, true},
		{"VALKEY_PASSWORD_FILE", "/run/secrets/valkey", "", true, true},
		{"REDIS_PASSWORD", "", "", false, false},
		{"REDIS_PASSWORD", "null", "", false, false},
		{"REDIS_PASSWORD", "secret", "--requirepass secret", true, false},
		{"REDIS_PASSWORD", "secret", "--protected-mode no", false, true},
	} {
		t.Run(c.variable, func(t *testing.T) {
			t.Setenv(c.variable, c.value)
			cfg, err := Load(strings.Fields(c.flags), t.TempDir(), nil)
			require.NoError(t, err)
			log := strings.Join(cfg.Warnings, "\n")
			assert.Equal(t, c.protected, cfg.Now().ProtectedMode)
			assert.Equal(t, c.warned, strings.Contains(log, c.variable), log)
			assert.NotContains(t, log, "secret")
		})
	}
}

func TestFlagsInTheEnvironmentApply(t *testing.T) {
	enterImage(t)
	t.Setenv("REDIS_ARGS", " --requirepass\nsecret ")
	t.Setenv("REDIS_EXTRA_FLAGS", "--hz 20")
	cfg, err := Load(nil, t.TempDir(), nil)
	require.NoError(t, err)
	assert.Equal(t, "secret", cfg.Now().RequirePass)
	for args, want := range map[string]string{
		"redis.conf":                  "redis.conf --requirepass secret --hz 20",
		"redis.conf --hz 30 -":        "redis.conf --requirepass secret --hz 20 --hz 30 -",
		"-":                           "- --requirepass secret --hz 20",
		"--requirepass secret --hz 2": "--hz 20 --requirepass secret --hz 2",
		"sentinel.conf --sentinel":    "sentinel.conf --sentinel",
	} {
		assert.Equal(t, strings.Fields(want), withVariables(strings.Fields(args)))
	}
	t.Setenv(modeEnv, "")
	assert.Empty(t, withVariables(nil))
}
