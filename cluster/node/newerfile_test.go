package node

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

var withAOF, withoutAOF = []string{"--appendonly", "yes"}, []string{"--appendonly", "no"}

// runOnce starts a server in dir, sets a key unless it is "", and stops with a final save.
func runOnce(t *testing.T, dir, key string, args ...string) {
	p := launch(t, dir, args...)
	if key != "" {
		p.Must("SET", key, "1")
	}
	p.Shutdown("SAVE")
}

func requireKeys(t *testing.T, p *child, keys ...string) {
	t.Helper()
	c := p.dial()
	require.Equal(t, strconv.Itoa(len(keys)), c.do("DBSIZE"), p.Out.String())
	for _, key := range keys {
		require.Equal(t, "1", c.do("EXISTS", key), "%s\n%s", key, p.Out)
	}
}

// backUp overwrites the RDB file with a snapshot from a full sync, as redis-cli --rdb does. It returns the node's record from before that.
func backUp(t *testing.T, p *child, dir string) (record string) {
	c := p.dial()
	c.send("SYNC")
	var size int
	for {
		line, err := c.r.ReadString('\n')
		require.NoError(t, err)
		if _, err := fmt.Sscanf(line, "$%d", &size); err == nil { // empty lines keep the link alive
			break
		}
	}
	snapshot := make([]byte, size)
	_, err := io.ReadFull(c.r, snapshot)
	require.NoError(t, err)
	require.NoError(t, c.Close())
	p.AwaitInfo("rdb_bgsave_in_progress", "0")
	p.AwaitInfo("connected_slaves", "0")
	p.Must("SAVE") // the full sync may have replaced the RDB file, so let the record settle
	record = p.ReadFile("appendonly.aof.resume")
	snapshot = append(snapshot, 0) // the node may have saved the same bytes
	require.NoError(t, os.Rename(write(t, dir, "backup", string(snapshot)), filepath.Join(dir, "dump.rdb")))
	return record
}

func TestSnapshotOfARunWithoutAnAOFWins(t *testing.T) {
	t.Parallel()
	for name, runWithout := range map[string]func(t *testing.T, dir string){
		"clean stop": func(t *testing.T, dir string) { runOnce(t, dir, "late", withoutAOF...) },
		"crash": func(t *testing.T, dir string) {
			p := launch(t, dir, withoutAOF...)
			p.Must("SET", "late", "1")
			p.Must("SAVE")
			p.Kill()
		},
		"CONFIG SET": func(t *testing.T, dir string) {
			p := launch(t, dir, withAOF...)
			p.Must("CONFIG", "SET", "appendonly", "no")
			p.Must("SET", "late", "1")
			p.Must("SAVE")
			p.Kill()
		},
		"an idle run follows": func(t *testing.T, dir string) {
			runOnce(t, dir, "late", withoutAOF...)
			runOnce(t, dir, "", withoutAOF...)
		},
		"a release that keeps no record": func(t *testing.T, dir string) {
			record, err := os.ReadFile(filepath.Join(dir, "appendonly.aof.resume"))
			require.NoError(t, err)
			runOnce(t, dir, "late", withoutAOF...)
			write(t, dir, "appendonly.aof.resume", string(record))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			runOnce(t, dir, "early", withAOF...)
			runWithout(t, dir)
			p := launch(t, dir, withAOF...)
			requireKeys(t, p, "early", "late")
			p.Must("SET", "last", "1")
			p.Kill()
			requireKeys(t, launch(t, dir, withAOF...), "early", "late", "last")
			requireKeys(t, launch(t, filepath.Join(dir, "dump.rdb.replaced"), withAOF...), "early")
		})
	}
}

func TestCopiedSnapshotStopsTheStart(t *testing.T) {
	t.Parallel()
	for away, keys := range map[string][]string{"dump.rdb": {"early", "late"}, "appendonlydir": {"early"}} {
		dir := t.TempDir()
		p := launch(t, dir, withAOF...)
		p.Must("SET", "early", "1")
		p.Must("SAVE")
		backup, err := os.ReadFile(filepath.Join(dir, "dump.rdb"))
		require.NoError(t, err)
		p.Must("SET", "late", "1")
		p.Shutdown("SAVE")
		write(t, dir, "dump.rdb", string(backup))

		refused := spawn(t, nil, "--dir", dir, "--port", "0", "--unixsocket", "socket", "--appendonly", "yes")
		require.Equal(t, 1, refused.ExitCode())
		require.Contains(t, refused.Err.String(), "move "+filepath.Join(dir, away)+" away")
		require.NoError(t, os.Rename(filepath.Join(dir, away), filepath.Join(dir, "away")))
		requireKeys(t, launch(t, dir, withAOF...), keys...)
	}
}

func TestAOFWinsOverASnapshotThatIsNotNewer(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(t *testing.T, dir string, running *child){
		"a crash": func(_ *testing.T, _ string, p *child) { p.Kill() },
		"a start without the configuration": func(t *testing.T, dir string, p *child) {
			p.Kill()
			runOnce(t, dir, "", withoutAOF...)
		},
		"a save under another name": func(_ *testing.T, _ string, p *child) {
			p.Must("CONFIG", "SET", "dbfilename", "backup.rdb")
			p.Shutdown("SAVE")
		},
		"a second server without an AOF": func(t *testing.T, dir string, p *child) {
			second := launch(t, dir, withoutAOF...)
			p.Shutdown("NOSAVE")
			second.Must("SET", "foreign", "1")
			second.Shutdown("SAVE")
		},
		"a second server that started first": func(t *testing.T, dir string, p *child) {
			p.Kill()
			second := launch(t, dir, withoutAOF...)
			runOnce(t, dir, "late", withAOF...)
			second.Must("SET", "foreign", "1")
			second.Shutdown("SAVE")
		},
		"a second server with its own AOF": func(t *testing.T, dir string, p *child) {
			p.Shutdown("SAVE")
			runOnce(t, dir, "foreign", "--appendonly", "yes", "--appendfilename", "second.aof")
		},
		"a server that keeps no record": func(t *testing.T, dir string, p *child) {
			p.Shutdown("SAVE")
			record, err := os.ReadFile(filepath.Join(dir, "appendonly.aof.resume"))
			require.NoError(t, err)
			runOnce(t, dir, "late", withAOF...)
			write(t, dir, "appendonly.aof.resume", string(record))
		},
		"a backup job before a stop": func(t *testing.T, dir string, p *child) {
			backUp(t, p, dir)
			p.Shutdown("NOSAVE")
		},
		"a backup job before a crash": func(t *testing.T, dir string, p *child) {
			record := backUp(t, p, dir)
			p.Await("the node notices the file", func() bool { return p.ReadFile("appendonly.aof.resume") != record })
			p.Kill()
		},
		"files without a record": func(t *testing.T, dir string, p *child) {
			p.Kill()
			require.NoError(t, os.Remove(filepath.Join(dir, "appendonly.aof.resume")))
		},
		"a copy of the directory": func(t *testing.T, dir string, p *child) {
			p.Kill()
			old := filepath.Join(t.TempDir(), "old")
			require.NoError(t, os.Rename(dir, old))
			require.NoError(t, os.CopyFS(dir, os.DirFS(old)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			p := launch(t, dir, "--appendonly", "yes", "--enable-protected-configs", "yes")
			p.Must("SET", "early", "1")
			p.Must("SAVE")
			p.Must("SET", "late", "1")
			meanwhile(t, dir, p)
			requireKeys(t, launch(t, dir, withAOF...), "early", "late")
		})
	}
}
