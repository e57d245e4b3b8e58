//go:build integration

package apps

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

const (
	guideShards = 3
	nothingLost = "flooded: jobs=1 locks=1 sessions=1\ncleared: jobs=1 locks=1 sessions=1\n"
)

// A framework runs with the settings in one code block of the guide's page on cache databases.
type framework struct {
	app, language string
	keyGroup      string
	// argv returns the command that takes the number of bytes to write to the cache.
	argv func(t *testing.T, settings string) []string
	// mistake changes the settings as the page warns not to.
	mistake *strings.Replacer
}

var frameworks = []framework{
	{
		app: "laravel", language: "ini", keyGroup: "laravel", mistake: strings.NewReplacer("\nREDIS_DB", "/1\nREDIS_DB"),
		argv: func(_ *testing.T, settings string) []string {
			return proc.Words("env", strings.Fields(settings), "laravel-php", "laravel_caches.php")
		},
	},
	{
		app: "django", language: "python", keyGroup: "celery", mistake: strings.NewReplacer("SESSION_CACHE_ALIAS", "UNUSED"),
		argv: func(t *testing.T, settings string) []string {
			dir := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(dir, "guide_settings.py"), []byte(settings+"SECRET_KEY = 'test'\n"), 0o600))
			return []string{"env", "PYTHONPATH=" + dir, "DJANGO_SETTINGS_MODULE=guide_settings", "python3", "django_caches.py"}
		},
	},
}

func TestFrameworksWithTheGuidesCacheSettings(t *testing.T) {
	page, err := os.ReadFile("../../docs/guide/caches.md")
	require.NoError(t, err)
	t.Chdir("testdata")
	for _, f := range frameworks {
		block := regexp.MustCompile("(?s)```" + f.language + "\n(.*?)```").FindSubmatch(page)
		require.NotNil(t, block, "the page has no settings for %s", f.app)
		for _, app := range applications {
			if app.name == f.app && regexp.MustCompile(*selected).MatchString(app.name) {
				t.Run(f.app, func(t *testing.T) {
					requireInstalled(t, app)
					testFramework(t, f, string(block[1]))
				})
			}
		}
	}
}

func testFramework(t *testing.T, f framework, settings string) {
	c := startCluster(t, guideShards, proc.Words("--maxmemory", shardMaxMemory, "--repl-backlog-size", "1mb")...)
	c.endpoint.Must(strings.Fields("CONFIG SET maxmemory-policy noeviction maxmemory-cache-databases 1 maxmemory-cache-policy allkeys-lru"))
	c.endpoint.Must(strings.Fields("ACL SETUSER cache on >for-the-cache ~* db=1 +@all -@admin"))
	c.endpoint.MustRetry("KEYGROUP", "ADD", f.keyGroup)
	settings = strings.NewReplacer("10.0.0.1:6380", c.endpoint.Addr(), "CACHE_PASSWORD", "for-the-cache", ":PASSWORD@", "").Replace(settings)
	run := func(settings string) string {
		c.endpoint.Must("FLUSHALL")
		return c.MustRun(append(f.argv(t, settings), strconv.Itoa(2*guideShards*shardMaxMemory))...)
	}

	require.Contains(t, run(settings), nothingLost)
	require.Equal(t, "0", c.endpoint.DoIn(1, "DBSIZE"), "the cache was not cleared")
	for _, n := range c.primaries() {
		require.Positive(t, n.Number("evicted_keys"))
	}
	require.Regexp(t, "cleared: .* sessions=0", run(f.mistake.Replace(settings)))
}
