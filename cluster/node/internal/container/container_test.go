package container

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestIgnoredPasswordIsNamedInTheLog(t *testing.T) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "REDIS_") || strings.HasPrefix(name, "VALKEY_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv(modeEnv, "image")
	for _, c := range []struct {
		variable, value, flags string
		warned                 bool
	}{
		{"REDIS_PASSWORD", "secret", "", true},
		{"VALKEY_PASSWORD_FILE", "/run/secrets/valkey", "", true},
		{"REDIS_ARGS", "--save 60 1 --requirepass secret", "", true},
		{"REDIS_ARGS", "--save 60 1", "", false},
		{"REDIS_PASSWORD", "", "", false},
		{"REDIS_PASSWORD", "secret", "--requirepass secret", false},
		{"REDIS_PASSWORD", "secret", "--protected-mode no", true},
	} {
		t.Run(c.variable, func(t *testing.T) {
			t.Setenv(c.variable, c.value)
			cfg, err := Options().Load(strings.Fields(c.flags), t.TempDir(), nil)
			require.NoError(t, err)
			log := strings.Join(cfg.Warnings, "\n")
			assert.False(t, cfg.Now().ProtectedMode)
			assert.Equal(t, c.warned, strings.Contains(log, c.variable), log)
			assert.NotContains(t, log, "secret")
		})
	}
}
