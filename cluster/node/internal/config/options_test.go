package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/admin"
)

func TestUnprotectedDefault(t *testing.T) {
	for name, c := range map[string]struct {
		file, flags, set  string
		protected, logged bool
		rewritten         string
	}{
		"default":      {logged: true},
		"file":         {file: "PROTECTED-MODE yes", protected: true, rewritten: "yes"},
		"file says no": {file: "protected-mode no", rewritten: "no"},
		"flag":         {flags: "--protected-mode yes", protected: true, rewritten: "yes"},
		"CONFIG SET":   {set: "yes", logged: true, rewritten: "yes"},
		"cluster":      {flags: "--cluster-enabled yes", protected: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(dir, "redis.conf"), []byte(c.file), 0o600))
			cfg, err := LoadOptions{Unprotected: true}.Load(strings.Fields("redis.conf "+c.flags), dir, nil)
			require.NoError(t, err)
			assert.Equal(t, c.protected, cfg.Now().ProtectedMode)
			assert.Equal(t, c.logged, strings.Contains(strings.Join(cfg.Warnings, ""), "Protected mode is off"))
			if c.set != "" {
				require.Empty(t, cfg.Set([]admin.Param{{Name: protectedModeName, Value: c.set}}, false, true))
			}
			_, rest, _ := strings.Cut(cfg.rewritten(c.file, false), "protected-mode ")
			value, _, _ := strings.Cut(rest, "\n")
			assert.Equal(t, c.rewritten, value)
			assert.NotContains(t, cfg.rewritten("", true), "protected-mode no")
		})
	}
}
