package set_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/commandtest"
	"github.com/sextantdb/sextant/resp/command/sorting"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/value"
)

// One lookup removes only some of the expired members. The client must not see the rest, and a replica, which sees them, must reach
// the same state.
func TestCommandsDuringAMassExpiry(t *testing.T) {
	const expired, mostEffects = 6000, 7
	var members []string
	for i := range expired {
		members = append(members, "m"+strconv.Itoa(i))
	}
	some := strings.Join(members[:40], " ")
	for _, c := range []struct {
		line, reply string
		sweeps      bool // it may remove all expired members
	}{
		{"SCARD s", "2", false},
		{"SMISMEMBER s m1 m2 m3 a", "[0, 0, 0, 1]", false},
		{"SSCAN s 0 COUNT 9999 MATCH m*", `["0", []]`, false},
		{"SINTERCARD 2 s s", "2", false},
		{"SORT s ALPHA", `["a", "b"]`, false},
		{"SADD s " + some, "40", false},
		{"SREM s " + some, "0", false},
		{"SADDEX s MNX KEEPTTL MEMBERS 40 " + some, "1", false},
		{"SPERSIST s MEMBERS 4 m1 m2 m3 m4", "[-2, -2, -2, -2]", false},
		{"SEXPIRE s 9 MEMBERS 4 m1 m2 m3 m4", "[-2, -2, -2, -2]", false},
		{"SMOVE s d m1", "0", false},
		{"SPOP s 1", "", false},
		{"SUNIONSTORE d s", "2", true},
		{"SORT s ALPHA STORE d", "2", true},
	} {
		families := func() [][]command.Command {
			return append(setup(commandtest.Settings{}), sorting.Commands(sorting.Options{Limits: value.UsualLimits}))
		}
		bench := commandtest.New(t, families()...)
		client, replica := bench.Client(0), commandtest.New(t, families()...).Client(session.Primary)
		do := func(argv ...string) commandtest.Result {
			r := client.Do(argv...)
			for _, e := range r.Effects {
				replica.Do(e.Argv...)
			}
			return r
		}
		do("SADD", "s", "a", "b")
		do(slices.Concat([]string{"SADDEX", "s", "PX", "5", "MEMBERS", strconv.Itoa(expired)}, members)...)
		bench.Now += 10
		r := do(strings.Fields(c.line)...)
		if reply, _, _ := strings.Cut(r.String(), "\n"); c.reply != "" {
			require.Equal(t, c.reply, reply, c.line)
		}
		if !c.sweeps {
			require.LessOrEqual(t, len(r.Effects), mostEffects, c.line)
		}
		for range expired / 500 {
			do("EXISTS", "s")
		}
		for _, read := range [][]string{{"SORT", "s", "ALPHA"}, {"SORT", "d", "ALPHA"}} {
			require.Equal(t, client.Do(read...).Reply.Texts(), replica.Do(read...).Reply.Texts(), c.line)
		}
	}
}
