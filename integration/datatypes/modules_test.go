package datatypes

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestClientsCanProbeForModules(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, directives...).Start()
	require.Contains(t, n.Must("MODULE", "LIST"), "name ReJSON ver 80800")
	require.Contains(t, n.Must("HELLO"), "name ReJSON ver 80800")
	require.Contains(t, n.Must("INFO", "modules"), "module:name=ReJSON,ver=80800,")
	require.Contains(t, n.Must("COMMAND", "LIST", "FILTERBY", "MODULE", "ReJSON"), "json.set")
	require.Contains(t, n.Must("ACL", "CAT", "json"), "json.set")
	require.Regexp(t, `ERR unknown command 'FT.SEARCH'.* does not support search`, n.Do("FT.SEARCH", "index", "*"))
	require.Regexp(t, `ERR unknown command 'ts.add'.* does not support time series`, n.Do("ts.add", "key", "*", "1"))
}
