//go:build integration

package cluster

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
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
	"+eval +function +config|get +memory|usage +cluster|countkeysinslot +flushall +keygroup +@write +@read +select +command +client|import-stream"

func TestImportNamesMissingPermissionsBeforeAnyChange(t *testing.T) {
	forEachSource(t, func(t *testing.T, server string) {
		from, to := startPeer(t, server), newGrid(t, 3)
		to.formOurs(0)
		to.writeKeys("old", 3, 1)
		before := contentsOf(t, to.Nodes...)
		from.Must("ACL", "SETUSER", "importer", "on", ">secret", importSourceRules(t, from), "-psync", "-client|unpause")
		flags := []string{"--flush", "--no-undo", "--cutover", "--from-user", "importer", "--from-pass", "secret"}
		im := startImport(to, from.Addr(), flags...)
		require.Equal(t, 1, im.Code(proc.Patience))
		require.Contains(t, im.Out.String(), "lacks +client|unpause +psync\n")
		require.Equal(t, before, contentsOf(t, to.Nodes...))

		mustLines(from, "SET new 1", "ACL SETUSER importer +psync +client|unpause")
		startImport(to, from.Addr(), flags...).await("[OK]")
		require.Len(t, contentsOf(t, to.Nodes...), 1)
	})
}

// importSourceRules returns the rules that the manual lists for the source of an import, as far as the server knows them.
func importSourceRules(t *testing.T, source *proc.Node) (rules []string) {
	page, err := os.ReadFile("../../docs/reference/moving-from-redis.md")
	require.NoError(t, err)
	for _, row := range regexp.MustCompile("(?m)^\\| `([+%].*?)` \\| ").FindAllStringSubmatch(string(page), -1) {
		for rule := range strings.FieldsSeq(strings.ReplaceAll(row[1], `\|`, "|")) {
			if source.Reply("ACL", "SETUSER", "scratch", rule).Err() == nil {
				rules = append(rules, rule)
			}
		}
	}
	require.Contains(t, rules, "+psync")
	return rules
}

func TestImportDryRunFailsForExactlyTheRulesThatItNeeds(t *testing.T) {
	const always, reads = "+info +command +replconf +psync +function|list ", "%R~* +scan +exists +dump +pexpiretime +memory|usage +role +multi +exec "
	forEachSource(t, func(t *testing.T, server string) {
		to := newGrid(t, 3, "--cluster-databases", "2")
		to.formOurs(0)
		single, cluster := startPeer(t, server), startPeer(t, server, "--cluster-enabled", "yes")
		cluster.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
		cluster.AwaitReply("OK", "SET", "app:1", "v")
		single.Must("SET", "app:1", "v")
		single.DoIn(1, "SET", "app:2", "v")
		for _, c := range []struct {
			from          *proc.Node
			flags, needed string
		}{
			{single, "--no-verify", always},
			{single, "--skip-module-keys --cutover", always + reads + "+select +type +client|pause +client|unpause"},
			{cluster, "", always + reads + "+cluster|nodes +cluster|info"},
		} {
			grant := func(rules []string) {
				c.from.Must("ACL", "SETUSER", "importer", "reset", "on", ">secret", rules)
			}
			flags := strings.Fields(c.flags + " --flush --no-undo --from-user importer --from-pass secret")
			all, needed := importSourceRules(t, c.from), strings.Fields(c.needed)
			c.from.Must("CONFIG", "RESETSTAT")
			for i, rule := range all {
				grant(slices.Delete(slices.Clone(all), i, i+1))
				dryRun := proc.Words("import", to.Nodes[0].Addr(), "--from", c.from.Addr(), "--dry-run", flags)
				if slices.Contains(needed, rule) {
					require.Contains(t, to.ToolFails(dryRun...), rule[1:], c.flags)
				} else {
					to.Tool(dryRun...)
				}
			}
			require.Equal(t, "0", c.from.Info("sync_full"))
			require.Regexp(t, `^calls=(\d+),.*failed_calls=[1-9]|^$`, c.from.Info("cmdstat_client|pause"))
			require.Regexp(t, `^calls=0,|^$`, c.from.Info("cmdstat_client|unpause"))

			// The needed rules are enough, and so is a key pattern that covers the data.
			grant(strings.Fields(strings.Replace(c.needed, "%R~*", "%R~app:*", 1)))
			im := startImport(to, c.from.Addr(), flags...)
			if !strings.Contains(c.flags, "--cutover") {
				im.await("Ready")
				c.from.Must("ACL", "SETUSER", "importer", "+client|pause")
				im.Signal(syscall.SIGUSR1)
			}
			require.Equal(t, 0, im.Code(proc.Patience), "%s", im.Out)
			require.Equal(t, contentsOf(t, c.from), contentsOf(t, to.Nodes...))
			c.from.Must("CLIENT", "UNPAUSE")
			to.awaitNoImport()
		}
	})
}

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
