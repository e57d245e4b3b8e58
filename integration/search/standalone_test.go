//go:build integration

package search

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestANewClusterNodeRefusesFilesThatItWouldLoadIncompletely(t *testing.T) {
	t.Parallel()
	const index, series = "FT.CREATE items SCHEMA name TEXT", "TS.CREATE {a}1; TS.CREATE {a}2; TS.CREATE {b}; "
	const splitRule = "TS.CREATERULE {a}1 {b} AGGREGATION sum 10"
	const otherDatabase = "SELECT 1; SET other 1; DEL other"
	for name, c := range map[string]struct{ appendOnly, script, refusal string }{
		"index in an RDB":        {"no", index, "search indexes (1). Run SAVE"},
		"index in an AOF":        {"yes", index, "sextant cluster restore"},
		"dropped index":          {"yes", index + "; FT.DROPINDEX items", ""},
		"flushed index":          {"yes", index + "; FLUSHALL", ""},
		"rule across slots":      {"yes", series + splitRule, "compaction rules"},
		"rule in an RDB":         {"no", series + splitRule, "compaction rules"},
		"rule in a transaction":  {"yes", series + "MULTI; SET a 1; " + splitRule + "; EXEC", "compaction rules"},
		"rule in a base only":    {"yes", series + splitRule + "; BGREWRITEAOF", "compaction rules"},
		"deleted rule":           {"yes", series + splitRule + "; TS.DELETERULE {a}1 {b}", "BGREWRITEAOF"},
		"deleted and rewritten":  {"yes", series + splitRule + "; TS.DELETERULE {a}1 {b}; BGREWRITEAOF", ""},
		"rule in one slot":       {"no", series + "TS.CREATERULE {a}1 {a}2 AGGREGATION sum 10", ""},
		"emptied database":       {"yes", otherDatabase, "BGREWRITEAOF"},
		"swapped database":       {"yes", "SET a 1; SWAPDB 0 1", "BGREWRITEAOF"},
		"rewritten after a move": {"yes", otherDatabase + "; BGREWRITEAOF", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := proc.NewNode(t, "--appendonly", c.appendOnly).Start()
			var commands [][]string
			for line := range strings.SplitSeq(c.script, ";") {
				commands = append(commands, strings.Fields(line))
			}
			for _, reply := range n.Send(commands...) {
				require.NoError(t, reply.Err())
			}
			n.AwaitInfo("aof_rewrite_scheduled", "0")
			n.AwaitInfo("aof_rewrite_in_progress", "0")
			if name == "rule in a base only" {
				n.Must("TS.DELETERULE", "{a}1", "{b}")
			}
			n.Must("SET", "key", "v")
			n.Shutdown("SAVE")

			standalone := slices.Clone(n.Directives)
			n.Directives = append(n.Directives, "--cluster-enabled", "yes")
			if c.refusal != "" {
				for range 2 { // the first start leaves a state file
					require.NotZero(t, n.Launch().ExitCode())
					require.Contains(t, n.Out.String(), c.refusal)
				}
				n.Directives = standalone
			}
			require.Contains(t, n.Start().Do("KEYS", "k*"), "key")
		})
	}
}

func TestANewClusterNodeStartsOnTheFilesOfAMember(t *testing.T) {
	t.Parallel()
	member := proc.NewNode(t, "--appendonly", "no", "--cluster-enabled", "yes").Start()
	member.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	member.Await("has an index", func() bool { return member.Do("FT.CREATE", "items", "SCHEMA", "name", "TEXT") == "OK" })
	member.MustRetry("SET", "key", "v")
	member.Shutdown("SAVE")

	n := proc.NewNode(t, "--appendonly", "no", "--cluster-enabled", "yes")
	n.WriteFile("dump.rdb", member.ReadFile("dump.rdb"))
	require.Equal(t, "1", n.Start().Do("DBSIZE"))
}
