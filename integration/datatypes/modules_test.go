package datatypes

import (
	"strings"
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
	require.Contains(t, n.Must("MODULE", "LIST"), "name search ver 80000")
	require.Regexp(t, `ERR unknown command 'FT.PROFILE'.* does not support this search command`, n.Do("FT.PROFILE", "index", "SEARCH", "QUERY", "*"))
	require.Equal(t, 1, strings.Count(n.Must("MODULE", "LIST"), "name search"), "indexes and suggestions are one module")
	require.Regexp(t, `ERR unknown command 'ts.read'.* does not support this time series command`, n.Do("ts.read", "key", "-"))
	require.Contains(t, n.Must("MODULE", "LIST"), "name timeseries ver 80800")
}
