package replay

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSeriesAreNeitherCreatedNorTimedByTheTarget(t *testing.T) {
	for line, want := range map[string]string{
		"TS.CREATE k": "", "TS.ADD k * 1": "", "TS.INCRBY k 1": "", "TS.DECRBY k 1 TIMESTAMP *": "", "TS.DEL k 1 2": "TS.DEL k 1 2",
		"TS.ADD k 1 2 CHUNK_SIZE 64 on_duplicate MAX": "TS.ADD k 1 2 on_duplicate MAX CHUNK_SIZE 0",
		"TS.INCRBY k 1 LABELS a b TIMESTAMP 5":        "TS.INCRBY k 1 TIMESTAMP 5 CHUNK_SIZE 0",
	} {
		require.Equal(t, want, adapted("8.8", line), line)
	}
	e, err := Translate(nil, 0, strings.Fields("TS.MADD a 1 2 b 3 4"))
	require.NoError(t, err)
	NewModules(nil).Adapt(e.Steps)
	require.Equal(t, []Step{
		{Key: Key{Name: "a"}, Argv: strings.Fields("TS.ADD a 1 2 CHUNK_SIZE 0")}, {Key: Key{Name: "b"}, Argv: strings.Fields("TS.ADD b 3 4 CHUNK_SIZE 0")},
	}, e.Steps)
}
