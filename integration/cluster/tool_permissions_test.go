//go:build integration

package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestToolsNameMissingPermissionsBeforeAnyChange(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 1)
	login := []string{"--user", "limited", "--pass", "secret"}
	refused := func(s *site, rules, missing, verb string, flags ...string) {
		t.Helper()
		s.must("ACL SETUSER limited reset on >secret " + rules)
		require.Contains(t, s.run(1, verb, append(flags, login...)...), "lacks "+missing+"\n")
	}
	refused(a, "~* +@all -psync -client|pause", "+client|pause +psync", "backup")
	refused(a, "~* +@all -replconf -function|list", "+function|list +replconf", "backup", "--follow")
	require.Empty(t, a.Nodes[0].Info("archive_id"))

	a.must("KEYGROUP ADD g grouped:;SET grouped:1 v")
	a.follow()
	a.must("LPUSH list 1")
	a.awaitArchived()
	b.must("SET old 1")
	b.Nodes[0].Must("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
	restore := []string{"--time", "latest", "--flush", "--no-undo"}
	refused(b, "~* +@all -wait -lpush -keygroup|add", "+keygroup|add +lpush +wait", "restore", restore...)
	b.must("ACL SETUSER limited reset on >secret ~app:* +@all")
	require.Contains(t, b.run(1, "restore", append(restore, login...)...), "would refuse a command")
	refused(b, "~* +@all -flushall", "+flushall", "restore", "--follow", "--flush")
	require.Equal(t, "1", b.send("GET old")[0].Text())
	require.Contains(t, b.Nodes[0].Do("FUNCTION", "LIST"), "one")
	require.NotContains(t, b.Nodes[0].Do("KEYGROUP", "LIST"), "grouped:")

	b.must("ACL SETUSER limited reset on >secret " + restoreRules)
	b.run(0, "restore", append(restore, login...)...)
	require.Equal(t, contentsOf(t, a.Nodes...), contentsOf(t, b.Nodes...))
	refused(b, "~* +@all -keygroup", "+keygroup|list", "restore", restore...)
}

// restoreRules are the permissions that the manual lists for a restore to a time with --flush.
const restoreRules = "+ping +info +cluster|nodes +cluster|info +client|pause +client|unpause +replconf +psync ~* +restore +del +dbsize +wait " +
	"+function +config|get +memory|usage +cluster|countkeysinslot +flushall +keygroup +@write +@read +select +command +client|import-stream"

func TestImportNamesMissingPermissionsBeforeAnyChange(t *testing.T) {
	forEachSource(t, func(t *testing.T, server string) {
		from, to := startPeer(t, server), newGrid(t, 3)
		to.formOurs(0)
		to.writeKeys("old", 3, 1)
		before := contentsOf(t, to.Nodes...)
		from.Must("ACL", "SETUSER", "importer", "on", ">secret", strings.Fields(importSourceRules), "-psync", "-client|unpause")
		flags := []string{"--flush", "--no-undo", "--cutover", "--from-user", "importer", "--from-pass", "secret"}
		im := startImport(to, from.Addr(), flags...)
		require.Equal(t, 1, im.Code(proc.Patience))
		require.Contains(t, im.Out.String(), "lacks +client|unpause +psync\n")
		require.Equal(t, before, contentsOf(t, to.Nodes...))

		mustLines(from, "SET new 1", "ACL SETUSER importer "+importSourceRules)
		_ = from.Reply("ACL", "SETUSER", "importer", "+client|no-touch") // Redis 7.0 lacks it
		startImport(to, from.Addr(), flags...).await("[OK]")
		require.Len(t, contentsOf(t, to.Nodes...), 1)
	})
}

// importSourceRules are the permissions that the manual lists for the source of an import.
const importSourceRules = "%R~* +ping +info +role +command +psync +replconf +select +scan +exists +dump +pexpiretime +memory|usage +multi +exec " +
	"+function|list +cluster|nodes +cluster|info +client|pause +client|unpause"

func TestAStandbyExitsWhenItsTargetRejectsAWrite(t *testing.T) {
	t.Parallel()
	a, b := &site{archivedGrid: newArchivedGrid(t, 1)}, &site{archivedGrid: &archivedGrid{grid: newGrid(t, 3)}}
	b.formOurs(0)
	b.dir = a.dir
	a.follow()
	b.startFollower()
	a.must("SELECT 1;SET a 1")
	require.Equal(t, 1, b.follower.Code(proc.Patience))
	require.Contains(t, b.follower.Out.String(), "raise cluster-databases")
}
