package stream_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
)

func TestGroupAndConsumerNamesAreNotKeywords(t *testing.T) {
	table, err := command.New(nil, setup(nil)...)
	require.NoError(t, err)
	for args, want := range map[string][]string{
		"COUNT 1 GROUP g STREAMS STREAMS a >":           {"a"},
		"GROUP g c GROUP streams GROUP STREAMS a b > >": {"a", "b"},
		"GROUP g c STREAMS GROUP STREAMS > >":           {"GROUP", "STREAMS"},
		"COUNT 1 COUNT 1 NOACK GROUP":                   nil,
	} {
		for _, name := range []string{"XREADGROUP ", "XPEEKGROUP "} {
			argv := bytes.Fields([]byte(name + args))
			cmd, _ := table.Find(argv)
			refs, _ := cmd.KeysOf(argv, nil, false)
			var keys []string
			for _, ref := range refs {
				keys = append(keys, string(argv[ref.Index]))
			}
			require.Equal(t, want, keys, name+args)
		}
	}
}
