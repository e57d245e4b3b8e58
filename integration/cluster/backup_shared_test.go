//go:build integration

package cluster

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func TestBackupRestoresTheSharedState(t *testing.T) {
	t.Parallel()
	start := func(password string) (g *grid, endpoint string) {
		g = newGrid(t, 2)
		port := fmt.Sprint(proc.FreePort(t))
		g.NewNode("--cluster-endpoint-port", port).Start()
		g.formOurs(0)
		for _, n := range g.Nodes {
			n.Must("CONFIG", "SET", "masterauth", password)
		}
		return g, "127.0.0.1:" + port
	}
	do := func(addr, user, password, command string) string {
		return proc.Text(proc.Send(addr, client.Options{Username: user, Password: password, Timeout: proc.Patience}, strings.Fields(command))[0])
	}
	from, source := start("old")
	to, target := start("new")
	for _, command := range []string{"SET k v", "ACL SETUSER app on >secret ~k +get (~other +set)", "CONFIG SET hz 33", "ACL SETUSER ops on >ops +@all -acl"} {
		require.Equal(t, "OK", do(source, "", "", command))
	}
	require.Equal(t, "0", do(source, "", "", "ACL DELUSER revoked"))
	require.Contains(t, do(source, "ops", "ops", "SHAREDSTATE DUMP"), "NOPERM")
	require.Contains(t, do(source, "ops", "ops", "SHAREDSTATE LOAD APPLY user x on"), "NOPERM")
	require.Contains(t, do(source, "", "", "SHAREDSTATE LOAD APPLY setting hz 44 user x invalid"), "are invalid")
	require.Contains(t, from.ToolFails("check", proc.NewRoad(t, source).Addr()), "such as "+from.Nodes[2].Addr())

	marked := from.Nodes[0]
	require.Equal(t, "0", marked.Info("last_backup_time"))
	asOps, kept := []string{"backup", source, "--user", "ops", "-a", "ops"}, t.TempDir()
	require.Contains(t, from.ToolFails(append(asOps, kept, "--dry-run")...), "--skip-users")
	require.Contains(t, from.ToolFails(append(asOps, kept)...), "not in the backup")
	require.Contains(t, from.Tool("verify-backup", kept), "1 keys")
	require.Equal(t, "0", marked.Info("last_backup_time"))
	require.Contains(t, from.Tool(append(asOps, t.TempDir(), "--skip-users")...), "not in the backup")
	require.Equal(t, "OK", do(source, "", "", "ACL SETUSER ops -@all "+backupRules(t)))
	require.Contains(t, from.Tool(append(asOps, t.TempDir())...), "2 users")
	marked.Restart()
	require.Positive(t, marked.Number("last_backup_time"))
	from.AwaitReady()

	require.Equal(t, "OK", do(source, "", "", "CONFIG SET requirepass old"))
	require.NotContains(t, do(source, "", "old", "SHAREDSTATE DUMP"), "requirepass")
	dir := t.TempDir()
	out := from.Tool("backup", source, dir, "--compress", "-a", "old")
	require.Contains(t, out, "3 users and 1 settings")
	require.Contains(t, out, "unencrypted password hashes")
	parent := t.TempDir()
	out = from.Tool("backup", source, parent, "--keep", "1", "--skip-users", "-a", "old")
	require.Contains(t, out, "0 users and 1 settings")
	require.NotContains(t, out, "hashes")
	require.Contains(t, to.Tool("backup", target, parent, "--keep", "1"), "backups of another cluster")

	for _, n := range to.Nodes {
		n.Must("ACL", "SETUSER", "revoked", "on", ">revoked", "+ping")
		n.Must("CONFIG", "SET", "requirepass", "new")
	}
	restore := func(flags ...string) string {
		return to.Tool(append([]string{"restore", target, dir, "--yes", "--replace", "-a", "new"}, flags...)...)
	}
	restore("--dry-run")
	require.Contains(t, do(target, "app", "secret", "GET k"), "WRONGPASS")
	out = restore()
	for _, warning := range []string{`setting "hz" is "10", and "33" in the backup`, `user "default" differs`, `user "revoked" differs`} {
		require.Contains(t, out, warning)
	}
	require.Equal(t, "v", do(target, "app", "secret", "GET k"))
	require.Contains(t, do(target, "default", "old", "PING"), "WRONGPASS")
	require.Equal(t, "PONG", do(target, "revoked", "revoked", "PING"))

	require.Contains(t, restore("--replace-users"), "SHAREDSTATE RELEASE USER default")
	for _, login := range [][2]string{{"app", "secret"}, {"default", "old"}, {"default", "new"}} {
		require.Equal(t, "v", do(target, login[0], login[1], "GET k"), login)
	}
	require.Contains(t, do(target, "revoked", "revoked", "PING"), "WRONGPASS")

	require.Equal(t, "OK", do(target, "", "new", "ACL SETUSER app resetpass >rotated"))
	require.Contains(t, restore(), `user "app" differs`)
	require.Equal(t, "v", do(target, "app", "rotated", "GET k"))
	restore("--replace-users", "--settings")
	require.Equal(t, "v", do(target, "app", "secret", "GET k"))
	require.Equal(t, "[hz 33]", do(to.Nodes[0].Addr(), "", "new", "CONFIG GET hz"))

	require.Equal(t, "OK", do(source, "", "old", "CONFIG SET maxmemory 1kb"))
	dir = t.TempDir()
	from.Tool("backup", source, dir, "-a", "old")
	require.Contains(t, to.ToolFails("restore", target, dir, "--yes", "--replace", "--settings", "-a", "new"), `setting "maxmemory" = "1024"`)
}

// backupRules returns the permissions that the manual lists for a backup.
func backupRules(t *testing.T) string {
	page, err := os.ReadFile("../../docs/reference/backup.md")
	require.NoError(t, err)
	row := regexp.MustCompile("(?m)^\\| `backup` \\| `\\+.*").FindString(string(page))
	return strings.Join(regexp.MustCompile(`\+[a-z|]+`).FindAllString(strings.ReplaceAll(row, `\|`, "|"), -1), " ")
}

func TestArchiveWithoutTheUsersIsNotCountedAsABackup(t *testing.T) {
	t.Parallel()
	a, _ := newSites(t, 1)
	a.must("ACL SETUSER archiver on >secret " + archiverRules + " -sharedstate")
	archiver := proc.Prepare(t, proc.Binary(), "cluster", "backup", a.Nodes[0].Addr(), t.TempDir(), "--follow", "--user", "archiver", "-a", "secret")
	archiver.Start()
	proc.Await(t, "a base", func() bool { return strings.Contains(archiver.Out.String(), "saved the base") })
	require.Contains(t, archiver.Out.String(), "--skip-users")
	require.Equal(t, "0", a.Nodes[0].Info("last_backup_time"))
}

// hookCodec copies files unchanged, and calls itself before it reads one.
type hookCodec func()

func (hookCodec) Suffix() string { return ".zst" }

func (hookCodec) Encode(to io.Writer, from io.Reader) error {
	_, err := io.Copy(to, from)
	return err
}

func (hook hookCodec) Decode(_ string, from io.Reader) (io.ReadCloser, error) {
	hook()
	return io.NopCloser(from), nil
}

func TestRestoreWaitsAndReconnects(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 3), t.TempDir()
	g.formOurs(0)
	entry := g.Nodes[0]
	_, err := backup.Backup(t.Context(), session.Options{Codec: hookCodec(func() {})}, entry.Addr(), dir, backup.BackupOptions{MaxPause: proc.Patience, Wait: proc.Patience})
	require.NoError(t, err)

	entry.Must("ACL", "SETUSER", "default", "-cluster")
	_, err = backup.PlanRestore(t.Context(), session.Options{
		Progress: func(phase string, _, _ int) {
			if phase == "waiting for a healthy cluster" {
				entry.Must("ACL", "SETUSER", "default", "+cluster")
			}
		},
		Codec: hookCodec(func() { // like an idle timeout during the verification
			proc.Send(entry.Addr(), client.Options{Timeout: proc.Patience}, []string{"CLIENT", "KILL", "TYPE", "normal"})
		}),
	}, entry.Addr(), dir, backup.RestoreOptions{Wait: proc.Patience})
	require.NoError(t, err)
}
