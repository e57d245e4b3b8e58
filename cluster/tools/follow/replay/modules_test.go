package replay

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

var sources = map[string]map[string]string{
	"8.8": {"redis_version": "8.8.0"}, "8.10": {"redis_version": "8.10.0"}, "valkey": {"redis_version": "7.2.4", "valkey_version": "9.1.0"},
}

func adapted(source, line string) string {
	steps := []Step{{Argv: strings.Fields(line)}}
	NewModules(sources[source]).Adapt(steps)
	return strings.Join(steps[0].Argv, " ")
}

func TestOnlyEquivalentModuleCommandsAreReplayed(t *testing.T) {
	for replayedFrom, lines := range map[string][]string{
		"8.8 8.10 valkey": {
			"INCR a.b", "CMS.INCRBY k a 1", "CF.DEL k a", `JSON.SET k . {"id":"3e4","x":1.5} NX`, `JSON.SET k $.a["b-1"][2] 1`, "JSON.ARRPOP k",
			"JSON.NUMINCRBY k a.b 1", "JSON.ARRINSERT k .a -1 1 2", "JSON.ARRTRIM k $.a 0 9", "JSON.DEL k", "JSON.DEL k $.a[10]",
			"FT.SUGADD k Éclair 2 INCR PAYLOAD p", "FT.SUGDEL k 語",
		},
		"8.8 8.10": {"JSON.DEL k $.a.b1", `JSON.DEL k $.a["1"]`, `JSON.MERGE k $ {"a":1}`},
		"8.8": {
			"JSON.DEL k $.pen", "JSON.DEL k pen", "JSON.DEL k $[0]", "JSON.CLEAR k $.a", "JSON.SET k $..a 1", "JSON.SET k $.a[-1] 1",
			"JSON.SET k $.a -0", "JSON.ARRAPPEND k $ [-0,1]",
			"JSON.TOGGLE k $[?(@.a)].b", "JSON.ARRTRIM k $.a -2 -1", `JSON.STRAPPEND k $ "\u0000"`, `JSON.MERGE k $ {"a":null}`, "TDIGEST.RESET k",
		},
		"8.10":   {"FT.SUGADD k a 0", "FT.SUGADD k a 1e-60"},
		"valkey": {"JSON.SET k $.a 0.10000000000000001"},
		"": {
			"JSON.ARRAPPEND k $ 1 25000000000000000001", `JSON.SET k $ {"a":1,"a":2}`, "JSON.SET k $ \"\xe9\"", "BF.RESERVE k 0.1 9",
			"FT.SUGADD k 😀 1", "FT.SUGDEL k \xe9",
		},
	} {
		for _, line := range lines {
			for source := range sources {
				if strings.Contains(replayedFrom, source) {
					require.Equal(t, line, adapted(source, line), source)
				} else {
					require.Empty(t, adapted(source, line), source)
				}
			}
		}
	}
}

func TestReplayDoesNotCreateFilters(t *testing.T) {
	for line, want := range map[string]string{
		"BF.MADD k a b":                        "BF.INSERT k NOCREATE ITEMS a b",
		"CF.ADDNX k a":                         "CF.INSERTNX k NOCREATE ITEMS a",
		"CF.INSERT k CAPACITY 9 items items a": "CF.INSERT k NOCREATE ITEMS items a",
	} {
		require.Equal(t, want, adapted("8.8", line))
	}
}

func TestDoubtfulReplies(t *testing.T) {
	m := NewModules(sources["valkey"])
	for result, want := range map[string]bool{"[3]": false, "[3.05]": false, "[3.0]": true, "3.0": true, "1e16": true} {
		require.Equal(t, want, m.Doubts("JSON.NUMINCRBY", resp.Value{Kind: resp.KindBulk, Str: []byte(result)}), result)
	}
	require.True(t, m.Doubts("CF.INSERT", resp.Value{Elems: []resp.Value{{Int: 1}, {Int: -1}}}))
}

func TestRedis812IsCopiedWhereItMayDiffer(t *testing.T) {
	newer, older := NewModules(map[string]string{"redis_version": "8.12.0"}), NewModules(sources["8.10"])
	require.Nil(t, newer.equivalent(strings.Fields("CMS.INCRBY k a 1")))
	require.NotNil(t, older.equivalent(strings.Fields("CMS.INCRBY k a 1")))
	for wire, want := range map[string]bool{"$-1": true, "*0": true, "$2\r\n[]": true, "+OK": false, "*1\r\n:2": false, ":0": false} {
		reply, err := resp.NewReader(strings.NewReader(wire+"\r\n"), resp.ReadLimits{}).ReadValue()
		require.NoError(t, err)
		require.Equal(t, want, newer.Doubts("JSON.SET", reply), wire)
		require.False(t, older.Doubts("JSON.SET", reply), wire)
	}
}
