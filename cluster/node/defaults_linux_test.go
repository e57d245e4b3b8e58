//go:build integration

package node

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestDefaultAOFInAReadOnlyDirectory(t *testing.T) {
	t.Parallel()
	for name, fill := range map[string]func(t *testing.T, dir string){
		"a snapshot": func(t *testing.T, dir string) { runOnce(t, dir, "k", withoutAOF...) },
		"an AOF":     func(t *testing.T, dir string) { crashAfter(t, dir, "k") },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			fill(t, dir)
			logs, err := filepath.Glob(filepath.Join(dir, "appendonlydir", "*"))
			require.NoError(t, err)
			for _, path := range logs {
				restrict(t, path, 0o400)
			}
			require.NoError(t, os.RemoveAll(filepath.Join(dir, ".appendonlydir.appendonly.aof.lock"))) // it names another port
			restrict(t, dir, 0o500)
			p := spawnUnprivileged(t, "--dir", dir)
			p.AwaitReply("1", "GET", "k")
			requireNoAOF(t, p, "permission denied")
			p.Must("SET", "new", "1")
			if len(logs) > 0 {
				p.Kill()
				require.Equal(t, 1, spawnUnprivileged(t, "--dir", dir, "--save", "").ExitCode(), "nothing would keep its writes")
			}
		})
	}
}

func TestDefaultAOFLeavesRoomForTheNextSnapshot(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), proc.FreePort(t)
	p := launch(t, dir, "--appendonly", "no", "--rdbcompression", "no")
	p.Must("SETRANGE", "k", 3<<20, "v")
	p.Shutdown("SAVE")
	const onSmallDisk = `mkdir "$0/small" && mount -t tmpfs -o size=8m none "$0/small" && cp "$0/dump.rdb" "$0/small" && exec "$@"`
	p = asChild(proc.NewNodeAt(t, port, "unshare", "-rm", "sh", "-c", onSmallDisk, dir,
		os.Args[0], "--dir", filepath.Join(dir, "small"), "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--rdbcompression", "no"))
	p.Start()
	p.Must("SAVE")
	requireNoAOF(t, p, "it needs .* MB, but the disk has")
}
