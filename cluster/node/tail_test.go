package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestChangedLimitsRestrictTheTail(t *testing.T) {
	for _, test := range []struct {
		directives             []string
		lagging, absent, brief bool
	}{
		{nil, true, true, true},
		{[]string{"save", ""}, true, false, true},
		{[]string{"save", "", "appendonly", "yes"}, true, true, true},
		{[]string{"save", "", "repl-tail-size", "1gb"}, true, true, true},
		{[]string{"client-output-buffer-limit", "replica 256mb 64mb 60"}, true, true, true},
		{[]string{"client-output-buffer-limit", "replica 100mb 0 0"}, false, true, true},
		{[]string{"repl-backlog-size", "64mb"}, true, false, false},
		{[]string{"repl-backlog-size", "64mb", "repl-tail-size", "1gb"}, true, true, false},
		{[]string{"repl-tail", "no"}, false, false, false},
	} {
		tail := build(t, t.TempDir(), proc.FreePort(t), append([]string{"save", "3600 1"}, test.directives...)...).repl.Options().Tail
		require.Equal(t, [3]bool{test.lagging, test.absent, test.brief}, [3]bool{tail.Lagging, tail.Absent, tail.Brief}, "%v", test.directives)
	}
}
