package recovery

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestSecondServerRefusesAnAOFInUse(t *testing.T) {
	t.Parallel()
	const refusal = "another server uses the append only file"
	first := proc.NewNode(t, "--appendonly", "yes").Start()
	out, err := proc.Run(proc.Binary(), "--port", strconv.Itoa(proc.FreePort(t)), "--bind", "127.0.0.1", "--dir", first.Dir, "--appendonly", "yes")
	require.Error(t, err)
	require.Contains(t, out, refusal)

	second := proc.NewNode(t, "--dir", first.Dir).Start()
	require.Contains(t, second.Do("CONFIG", "SET", "appendonly", "yes"), refusal)
	proc.NewNode(t, "--dir", first.Dir, "--appendonly", "yes", "--appendfilename", "other.aof").Start().Must("SET", "k", "v")
	first.Kill()
	second.Must("CONFIG", "SET", "appendonly", "yes")
}
