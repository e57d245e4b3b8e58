package replay

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProbes(t *testing.T) {
	x := new(Expiries)
	for _, c := range [][2]string{
		{"INCR k", ""},
		{"SET k 1 PXAT 5", ""},
		{"INCR k", "PEXPIRETIME k"},
		{"SET k 1 KEEPTTL", "PEXPIRETIME k"},
		{"SET k 1", ""},
		{"HPEXPIREAT k 5 FIELDS 1 f", "PEXPIRETIME k"},
		{"HINCRBY k f 1", "PEXPIRETIME k;HPEXPIRETIME k FIELDS 1 f"},
		{"HSETEX k KEEPTTL FIELDS 2 f 1 g 2", "PEXPIRETIME k;HPEXPIRETIME k FIELDS 2 f g"},
		{"SADD k a b", "PEXPIRETIME k;SPEXPIRETIME k MEMBERS 2 a b"},
		{"HSETEX k PXAT 5 FIELDS 1 f 1", "PEXPIRETIME k"},
	} {
		var got []string
		for _, probe := range x.Probes(Step{Key: Key{Name: "k"}, Argv: strings.Fields(c[0])}) {
			got = append(got, strings.Join(probe, " "))
		}
		require.Equal(t, c[1], strings.Join(got, ";"), c[0])
	}
}
