package local

import (
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestPlanConsoles(t *testing.T) {
	first := proc.FreeRow(t, 2)
	shape, explicit := Shape{Nodes: 2, Port: 7000}, []string{"--http-port", strconv.Itoa(first)}
	consoles, err := planConsoles(shape, explicit)
	require.NoError(t, err)
	require.Equal(t, []console{{first, "http://" + loopback(first)}, {first + 1, "http://" + loopback(first+1)}}, consoles)

	consoles, err = planConsoles(shape, []string{"--http-port", "0"})
	require.NoError(t, err)
	require.Equal(t, make([]console, 2), consoles)

	taken, err := net.Listen("tcp", loopback(first+1))
	require.NoError(t, err)
	defer func() { _ = taken.Close() }()
	_, err = planConsoles(shape, explicit)
	require.ErrorContains(t, err, "node 7001")
	consoles, err = planConsoles(Shape{Nodes: 2, Port: first - consoleOffset}, nil)
	require.NoError(t, err)
	require.Equal(t, first, consoles[0].port)
	require.NotContains(t, []int{0, first + 1}, consoles[1].port)
}
