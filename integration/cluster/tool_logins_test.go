//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// archiverRules are the permissions that the manual lists for the archiver of a cluster with a standby.
const archiverRules = "+ping +info +cluster|nodes +cluster|info +client|pause +client|unpause +replconf +psync +bgsave +sharedstate " +
	"+acl|list +config|get +markbackup +cluster|archive +command +function|list %R~* +ft._dump +cluster|standby"

func TestRestrictedArchiverThroughRotationsAndASwitchover(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 1)
	a.must("ACL SETUSER archiver on >first " + archiverRules + ";KEYGROUP ADD g grouped:;SET grouped:1 v")
	rotate := func(password string) {
		a.must("ACL SETUSER archiver resetpass >" + password)
		a.Nodes[0].Must("CLIENT", "KILL", "USER", "archiver")
	}
	archive := func(variable string) *proc.Process {
		p := proc.Prepare(t, proc.Binary(), "cluster", "backup", a.entry(), a.dir, "--follow", "--max-pause", "20s", "--user", "archiver")
		p.Env = []string{variable}
		p.Start()
		a.Await("the archiver", func() bool { return strings.Contains(p.Out.String(), "archiving to") })
		return p
	}

	fixed := archive("REDISCLI_AUTH=first")
	b.startFollower()
	rotate("second")
	require.Equal(t, 1, fixed.Code(proc.Patience))
	require.Contains(t, fixed.Out.String(), "no longer accept the login")

	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte("second"), 0o600))
	archive("SEXTANT_PASSWORD_FILE=" + file)
	rotate("third")
	require.NoError(t, os.WriteFile(file, []byte("third"), 0o600))
	a.must("SET grouped:1 rotated") // it arrives once the archiver has logged in again
	b.awaitCopy(a)
	a.must("ACL SETUSER archiver -cluster|standby")
	require.Contains(t, b.run(1, "promote", "--from", a.entry()), `"archiver" lacks +cluster|standby`)
	require.Equal(t, "active", a.Nodes[0].Info("standby_role"))
	a.must("ACL SETUSER archiver +cluster|standby")
	b.run(0, "promote", "--from", a.entry())
	b.must("SET grouped:2 v")
}

func TestToolsAcceptAPasswordFileWithALineBreak(t *testing.T) {
	t.Parallel()
	g, file := newGrid(t, 3, "--user", "line", "on", ">secret", "~*", "+@all"), filepath.Join(t.TempDir(), "password")
	g.formOurs(0)
	g.Nodes[0].Must("SET", tagOf(0), "v")
	for i := range 100 {
		g.Nodes[0].Must("SET", tagOf(0)+strconv.Itoa(i), "v")
	}
	connections := g.Nodes[1].Number("total_connections_received")
	run := func(contents, user string, args ...string) string {
		require.NoError(t, os.WriteFile(file, []byte(contents), 0o600))
		return g.MustRun(proc.Words("env", "SEXTANT_PASSWORD_FILE="+file, proc.Binary(), args[0], args[1], "--user", user, args[2:])...)
	}
	entry, port := g.Nodes[0].Addr(), strconv.Itoa(g.Nodes[0].Port)
	run("secret\r\n", "line", "cluster", "reshard", entry, "--from", entry, "--to", g.Nodes[1].ID, "--slots", "1", "--key-by-key", "--pipeline", "1", "--yes")
	require.Equal(t, "v", g.Nodes[1].Do("GET", tagOf(0)))
	require.Less(t, g.Nodes[1].Number("total_connections_received")-connections, 50, "a login for each MIGRATE")
	require.Equal(t, "line", strings.TrimSpace(run("secret\n", "line", "cli", "--raw", "-p", port, "ACL", "WHOAMI")))
	replica := g.Replicate(g.Join(g.NewNode().Start(), g.Nodes[0]), g.Nodes[0])
	require.Contains(t, run("secret\n", "line", "cluster", "prepare-stop", replica.Addr(), "--linger", "0s"), "is not a primary")

	for _, n := range g.Nodes {
		n.Must("ACL", "SETUSER", "whole", "on", ">secret\n", "~*", "+@all")
	}
	run("secret\n", "whole", "cluster", "status", entry)
	require.NotContains(t, g.Nodes[0].Do("ACL", "LOG"), "whole")
}
