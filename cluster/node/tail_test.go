package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestChangedLimitsRestrictTheTail(t *testing.T) {
	for _, test := range []struct {
		directives      []string
		lagging, absent bool
	}{
		{nil, true, true},
		{[]string{"save", ""}, true, false},
		{[]string{"save", "", "appendonly", "yes"}, true, true},
		{[]string{"save", "", "repl-tail-size", "1gb"}, true, true},
		{[]string{"client-output-buffer-limit", "replica 256mb 64mb 60"}, true, true},
		{[]string{"client-output-buffer-limit", "replica 100mb 0 0"}, false, true},
		{[]string{"repl-backlog-size", "64mb"}, true, false},
		{[]string{"repl-backlog-size", "64mb", "repl-tail-size", "1gb"}, true, true},
		{[]string{"repl-tail", "no"}, false, false},
	} {
		tail := build(t, t.TempDir(), proc.FreePort(t), append([]string{"save", "3600 1"}, test.directives...)...).repl.Options().Tail
		require.Equal(t, [2]bool{test.lagging, test.absent}, [2]bool{tail.Lagging, tail.Absent}, "%v", test.directives)
	}
}
