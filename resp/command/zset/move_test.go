package zset_test

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

// A move removes exactly the members that it returns, gives them their scores in the destination, and has the same effect on a
// replica. That includes the encoding and the sign of zero.
func TestMovesAgainstModelAndReplica(t *testing.T) {
	open := func() *commandtest.Client {
		return commandtest.New(t, setup(commandtest.Settings{"zset-max-listpack-entries": "4"})...).Client(0)
	}
	primary, replica, r := open(), open(), rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[r.IntN(len(words))] }
	member := func() string { return strconv.Itoa(r.IntN(12)) }
	scores := func(c *commandtest.Client, key string) map[string]string {
		all, texts := map[string]string{}, c.Do("ZRANGE", key, "0", "-1", "WITHSCORES").Reply.Texts()
		for i := 0; i < len(texts); i += 2 {
			all[texts[i]] = texts[i+1]
		}
		return all
	}
	do := func(line ...string) commandtest.Result {
		result := primary.Do(strings.Fields(strings.Join(line, " "))...)
		require.NoError(t, result.Reply.Err(), line)
		for _, e := range result.Effects {
			if e.Argv[0] != "MULTI" && e.Argv[0] != "EXEC" {
				require.NoError(t, replica.Do(e.Argv...).Reply.Err())
			}
		}
		return result
	}
	for range 1500 {
		from, to := pick("a", "b", "c"), pick("a", "b", "c")
		do("ZADD", from, pick("-0", "0.1", "-inf", "3", "1e30"), member())
		source, destination := scores(primary, from), scores(primary, to)
		call := []string{"ZMOVE", from, to, pick("MIN", "MAX", "BYSCORE 0 3"), pick("", "COUNT 2", "COUNT 9")}
		if r.IntN(2) == 0 {
			call = []string{"ZMOVEMEMBER", from, to, pick("", "NX", "XX"), "MEMBERS 5", member(), member(), member(), member(), member()}
		}
		for _, pair := range do(call...).Reply.Elems {
			name := pair.Elems[0].Text()
			require.Equal(t, source[name], pair.Elems[1].Text(), call)
			destination[name] = source[name]
			delete(source, name)
		}
		require.Equal(t, source, scores(primary, from), call)
		got := scores(primary, to)
		require.Len(t, got, len(destination), call)
		for name, score := range destination {
			require.Equal(t, strings.Replace(score, "-0", "0", 1), strings.Replace(got[name], "-0", "0", 1), call)
		}
		for _, key := range []string{from, to} {
			require.Equal(t, scores(primary, key), scores(replica, key), call)
			require.Equal(t, primary.Do("OBJECT", "ENCODING", key).Reply, replica.Do("OBJECT", "ENCODING", key).Reply, call)
		}
	}
}
