//go:build integration

package node

import (
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// spawnUnprivileged starts a server to which file modes apply. If the test runs as root, the server still owns the test's files, but
// has no capabilities.
func spawnUnprivileged(t *testing.T, args ...string) *child {
	return spawnUnprivilegedWith(t, nil, args...)
}

// spawnUnprivilegedWith is spawnUnprivileged with a wrapper command that executes the server.
func spawnUnprivilegedWith(t *testing.T, wrapper []string, args ...string) *child {
	port := proc.FreePort(t)
	self, err := os.Executable()
	require.NoError(t, err)
	argv := slices.Concat(wrapper, []string{self}, args, []string{"--bind", "127.0.0.1", "--port", strconv.Itoa(port)})
	if os.Geteuid() == 0 {
		argv = append([]string{"unshare", "--map-user=65532", "--map-group=65532"}, argv...)
	}
	p := asChild(proc.NewNodeAt(t, port, argv...))
	p.Launch()
	return p
}

func restrict(t *testing.T, path string, mode fs.FileMode) {
	require.NoError(t, os.Chmod(path, mode))
	t.Cleanup(func() { require.NoError(t, os.Chmod(path, 0o700)) })
}

func TestAFailedStartNamesTheFileAndTheRemedy(t *testing.T) {
	t.Parallel()
	seed := t.TempDir()
	writer := launch(t, seed, "--appendonly", "yes")
	writer.Must("SET", "k", "v")
	writer.Shutdown("SAVE")
	aof := []string{"--appendonly", "yes"}
	for name, c := range map[string]struct {
		file string // is created if it is missing
		mode fs.FileMode
		args []string
	}{
		"new AOF directory": {".", 0o500, append(aof, "--appenddirname", "new")},
		"AOF directory":     {"appendonlydir", 0, aof},
		"AOF manifest":      {"appendonlydir/appendonly.aof.manifest", 0, aof},
		"AOF base":          {"appendonlydir/appendonly.aof.1.base.rdb", 0, aof},
		"AOF increment":     {"appendonlydir/appendonly.aof.1.incr.aof", 0o400, aof},
		"RDB":               {"dump.rdb", 0, withoutAOF},
		"new nodes.conf":    {".", 0o500, []string{"--cluster-enabled", "yes"}},
		"nodes.conf":        {"nodes.conf", 0o400, []string{"--cluster-enabled", "yes"}},
		"new log file":      {".", 0o500, []string{"--logfile", "new.log"}},
		"data directory":    {".", 0, nil},
		"ACL file":          {"users.acl", 0, []string{"--aclfile", "users.acl"}},
		"password file":     {"password", 0, []string{"--requirepass-file", "password"}},
		"Unix socket":       {".", 0o500, []string{"--unixsocket", "s"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(dir, os.DirFS(seed)))
			path := filepath.Join(dir, c.file)
			if _, err := os.Stat(path); err != nil {
				write(t, dir, c.file, "")
			}
			restrict(t, path, c.mode)
			p := spawnUnprivileged(t, append([]string{"--dir", dir}, c.args...)...)
			require.Equal(t, 1, p.ExitCode())
			require.Contains(t, p.Err.String(), "Run 'chmod u+rwX "+path+"'.")
			require.NotContains(t, p.Out.String(), "owns the lock file")
		})
	}
	for name, c := range map[string]struct {
		mode fs.FileMode
		args []string
	}{"configuration": {0, nil}, "Sentinel configuration": {0o400, []string{"--sentinel"}}} {
		t.Run(name, func(t *testing.T) {
			path := conf(t)
			restrict(t, path, c.mode)
			p := spawnUnprivileged(t, append([]string{path}, c.args...)...)
			require.Equal(t, 1, p.ExitCode())
			require.Contains(t, p.Err.String(), "Run 'chmod u+rwX "+path+"'.")
		})
	}
}

func TestAnUnwritableDirectoryMattersOnlyForSaving(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	restrict(t, dir, 0o500)
	start := func(save string) *child {
		p := spawnUnprivileged(t, "--dir", dir, "--save", save)
		p.AwaitOutput("Ready to accept connections")
		require.Equal(t, "OK", p.Must("SET", "k", "v"))
		return p
	}
	start("3600 1").AwaitOutput("Snapshots will fail, because the data directory is not writable. Sextant runs as user")

	cache := start("")
	require.Contains(t, cache.Do("SAVE"), "ERR")
	cache.AwaitOutput("Run 'chmod u+rwX " + dir + "'.")
	require.NotContains(t, cache.Out.String(), "Snapshots will fail")
}

func TestAFailedRenameNamesTheRemedy(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give a file to another user")
	}
	dir := t.TempDir()
	require.NoError(t, os.Chmod(dir, fs.ModeSticky|0o777))
	require.NoError(t, os.Chown(dir, 999, 999))
	p := spawnUnprivileged(t, "--dir", dir, "--save", "")
	p.AwaitOutput("Ready to accept connections")
	require.NoError(t, os.Chown(write(t, dir, "dump.rdb", ""), 999, 999))
	require.Contains(t, p.Do("SAVE"), "ERR")
	p.AwaitOutput("its directory has the sticky bit")
}

func TestACapabilityMakesTheDirectoryWritable(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can always create a user namespace")
	}
	dir := t.TempDir()
	restrict(t, dir, 0o500)
	port := proc.FreePort(t)
	p := asChild(proc.NewNodeAt(t, port, "unshare", "--map-user=65532", "--map-group=65532", "--keep-caps",
		os.Args[0], "--dir", dir, "--bind", "127.0.0.1", "--port", strconv.Itoa(port)))
	p.Launch().AwaitOutput("Ready to accept connections")
	require.Equal(t, "OK", p.Must("SAVE"))
	p.Shutdown("NOSAVE") // the warning follows the ready message, so wait for the whole log
	require.NotContains(t, p.Out.String(), "Snapshots will fail")
}

func TestOnlyRelativePathsNeedTheWorkingDirectory(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]string{"inaccessible": `chmod 0 .`, "deleted": `rmdir "$0"`} {
		t.Run(name, func(t *testing.T) {
			parent := t.TempDir()
			start := func(args ...string) *child {
				cwd, err := os.MkdirTemp(parent, "cwd")
				require.NoError(t, err)
				return spawnUnprivilegedWith(t, []string{"sh", "-c", `cd "$0" && export PWD && ` + damage + ` && exec "$@"`, cwd}, args...)
			}
			p := start("--dir", parent)
			p.AwaitOutput("Ready to accept connections")
			require.Equal(t, "OK", p.Must("SAVE"))
			require.FileExists(t, filepath.Join(parent, "dump.rdb"))

			start(conf(t), "--sentinel").AwaitOutput("Sentinel new configuration saved on disk")

			write(t, parent, "redis.conf", "")
			for _, args := range [][]string{nil, {"--dir", ".."}, {"../redis.conf", "--dir", parent}} {
				require.Equal(t, 1, start(args...).ExitCode(), args)
			}
		})
	}
}

func TestProtectedModeInAContainer(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	port := strconv.Itoa(proc.FreePort(t))
	spawn(t, []string{"container=oci"}, "--dir", t.TempDir(), "--bind", proc.IsolatedAddress, "--port", port).AwaitOutput("Ready to accept connections")
	require.Regexp(t, "^-DENIED Redis is running in protected mode .* to the container's command", dialTo(t, "tcp", net.JoinHostPort(proc.IsolatedAddress, port)).read())
}

func TestOwnSnapshotOpensInAReadOnlyDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writer := launch(t, dir)
	writer.Must("SET", "k", "v")
	writer.Shutdown("SAVE")
	require.FileExists(t, filepath.Join(dir, "dump.rdb.complete"))
	restrict(t, dir, 0o500)
	spawnUnprivileged(t, "--dir", dir, "--save", "").AwaitReply("v", "GET", "k")
}
