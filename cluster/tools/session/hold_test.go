package session

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

// shapeNode starts a self-forming node that answers each CLUSTER SHAPE with shapeReply.
func shapeNode(t *testing.T, s *Session, shapeReply string) (_ *Remote, holds *atomic.Int64) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	holds = new(atomic.Int64)
	serve := func(conn net.Conn) {
		defer func() { _ = conn.Close() }()
		for in := resp.NewReader(conn, resp.ReadLimits{}); ; {
			request, err := in.ReadValue()
			if err != nil {
				return
			}
			const info = "cluster_formation_state:member\r\ncluster_shape_state:settled\r\n"
			reply := fmt.Sprintf("$%d\r\n%s", len(info), info)
			if words := request.Texts(); len(words) > 1 && words[1] == "SHAPE" {
				holds.Add(1)
				reply = shapeReply
			}
			_, _ = fmt.Fprint(conn, reply, "\r\n")
		}
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go serve(conn)
		}
	}()
	return s.NewRemote("127.0.0.1", listener.Addr().(*net.TCPAddr).Port), holds
}

func TestPlanRunsOnlyWithAHoldOrWithoutNeedOfOne(t *testing.T) {
	for reply, want := range map[string]struct{ runs, warns bool }{
		"+OK": {true, false}, "-CLUSTERDOWN no quorum": {true, false}, "-NOPERM denied": {true, true}, "-INDOUBT no answer": {false, false},
	} {
		s := &Session{}
		entry, _ := shapeNode(t, s, reply)
		plan := &Plan[bool]{Session: s, Run: func(context.Context) (bool, error) { return true, nil }}
		plan.HoldShape(t.Context(), &Cluster{Entry: entry})
		require.Equal(t, want.warns, len(plan.Warnings) > 0, reply)
		ran, err := plan.Apply(t.Context())
		require.Equal(t, want.runs, ran, reply)
		require.Equal(t, want.runs, err == nil, reply)
	}
}

func TestAnotherNodeGrantsARefusedHold(t *testing.T) {
	s := &Session{}
	first, _ := shapeNode(t, s, "-SUPERSEDED")
	second, holds := shapeNode(t, s, "+OK")
	defer s.Disconnect()
	require.NoError(t, (&shapeHold{nodes: []*Remote{first, second}}).acquire(t.Context()))
	require.EqualValues(t, 1, holds.Load())
}
