package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/resp/dispatch"
)

func TestLongWorkIsNotAHang(t *testing.T) {
	n := new(Node)
	n.disp, n.heart.n = new(dispatch.Dispatcher), n
	n.heart.last.Store(1) // the last heartbeat was at boot
	began := agent.BootTime()
	n.longWork.run(10, func() { require.GreaterOrEqual(t, n.heart.silent(), began-1) })
	n.longWork.run(longWorkBytes, func() { require.Zero(t, n.heart.silent()) })
	require.LessOrEqual(t, n.heart.silent(), agent.BootTime()-began, "silence counts from the end of the work")
}
