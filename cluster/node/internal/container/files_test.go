package container

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

func TestOnlyTheServersFilesChangeOwner(t *testing.T) {
	// A name that ends in a slash is a directory, and NAME>TARGET is a symbolic link.
	for name, c := range map[string]struct{ args, own, foreign string }{
		"defaults": {
			own: "dump.rdb temp-1.rdb nodes.conf nodes.conf.keys appendonlydir/ appendonlydir/appendonly.aof.1.incr.aof " +
				"dump.rdb.replaced/ dump.rdb.replaced/appendonlydir/ dump.rdb.replaced/appendonlydir/appendonly.aof.manifest",
			foreign: "dump.rdb.bak other.rdb redis.conf uploads/ uploads/dump.rdb appendonlydir/notes",
		},
		"configured names": {
			args:    "--dir db --dbfilename [a]* --logfile ../log/server.log",
			own:     "db/ db/[a]* log/ log/server.log",
			foreign: "dump.rdb db/dump.rdb db/ab log/web.log",
		},
		"symbolic links": {foreign: "other/ other/appendonly.aof.manifest file dump.rdb>file appendonlydir>other"},
		"sentinel":       {args: "sentinel.conf --sentinel", own: "sentinel.conf"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, err := filepath.EvalSymlinks(t.TempDir())
			require.NoError(t, err)
			root, err := os.OpenRoot(dir)
			require.NoError(t, err)
			defer func() { _ = root.Close() }()
			for _, file := range slices.Concat(strings.Fields(c.own), strings.Fields(c.foreign)) {
				switch link, target, isLink := strings.Cut(file, ">"); {
				case isLink:
					require.NoError(t, root.Symlink(target, link))
				case strings.HasSuffix(file, "/"):
					require.NoError(t, root.Mkdir(filepath.Clean(file), 0o700))
				default:
					require.NoError(t, root.WriteFile(file, nil, 0o600))
				}
			}
			cfg, err := config.Load(strings.Fields(c.args), dir, nil)
			require.NoError(t, err)
			patterns := serverFiles(cfg, cfg.Now())
			assert.ElementsMatch(t, strings.Fields(". "+strings.ReplaceAll(c.own, "/ ", " ")), findMatches(root, patterns, os.Geteuid()+1))
			assert.Empty(t, findMatches(root, patterns, os.Geteuid()))
		})
	}
}

func TestOnlyALoneSentinelFileIsGranted(t *testing.T) {
	for name, c := range map[string]struct {
		other, path string // a further file in the directory, and the path by which the Sentinel gets its file
		want        os.FileMode
	}{
		"alone":            {path: "conf/sentinel.conf", want: 0o644},
		"beside another":   {other: "redis.conf", path: "conf/sentinel.conf", want: 0o444},
		"linked directory": {path: "link/sentinel.conf", want: 0o444},
		"linked file":      {path: "links/sentinel.conf", want: 0o444},
	} {
		t.Run(name, func(t *testing.T) {
			dir, err := filepath.EvalSymlinks(t.TempDir())
			require.NoError(t, err)
			t.Chdir(dir)
			require.NoError(t, errors.Join(os.Mkdir("conf", 0o755), os.Mkdir("links", 0o755), os.Symlink("conf", "link"),
				os.Symlink("../conf/sentinel.conf", "links/sentinel.conf"), os.WriteFile("conf/sentinel.conf", nil, 0o600),
				os.Chmod("conf/sentinel.conf", 0o444)))
			if c.other != "" {
				require.NoError(t, os.WriteFile("conf/"+c.other, nil, 0o600))
			}
			require.NoError(t, grantLoneFile(filepath.Join(dir, c.path), os.Geteuid()))
			info, err := os.Stat("conf/sentinel.conf")
			require.NoError(t, err)
			assert.Equal(t, c.want, info.Mode())
		})
	}
}
