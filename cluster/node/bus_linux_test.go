package node

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// Between fork and exec, a child process has a copy of every descriptor.
func TestRestartDespiteACopyOfTheBusListener(t *testing.T) {
	t.Parallel()
	s := serve(t, "cluster-enabled", "yes")
	inherited, err := s.cluster().BusListeners[0].(interface{ File() (*os.File, error) }).File()
	require.NoError(t, err)
	defer inherited.Close()
	require.Equal(t, "PONG", s.again("cluster-enabled", "yes").dial().do("PING"))
}
