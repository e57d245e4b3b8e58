package recovery

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestCheckAOFDoesNotTruncateTheFileOfAServerWithoutALock(t *testing.T) {
	t.Parallel()
	const name, torn = "appendonly.aof", "*1\r\n$4\r\nPING\r\n*3\r\n$3\r\nSET"
	n := proc.NewNode(t)
	n.WriteFile(name, torn)
	writer, err := os.OpenFile(n.Path(name), os.O_WRONLY|os.O_APPEND, 0)
	require.NoError(t, err)
	out, err := proc.Run(proc.Binary(), "check-aof", "--fix", "--yes", n.Path(name))
	require.Error(t, err)
	require.Contains(t, out, "open for writing")
	require.Equal(t, torn, n.ReadFile(name))

	require.NoError(t, writer.Close())
	out, err = proc.Run(proc.Binary(), "check-aof", "--fix", "--yes", n.Path(name))
	require.NoError(t, err, out)
	require.Equal(t, "*1\r\n$4\r\nPING\r\n", n.ReadFile(name))
}
