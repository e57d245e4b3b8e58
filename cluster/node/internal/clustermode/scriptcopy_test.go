package clustermode

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	respclient "github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/lua"
)

func TestScriptWaitEndsWhenTheConnectedMembersHaveAnswered(t *testing.T) {
	const answerDelay = 100 * time.Millisecond
	dialMemberWithoutScripts := func(context.Context, *topology.Node) (*respclient.Client, error) {
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		time.AfterFunc(answerDelay, func() { _, _ = io.WriteString(far, "*0\r\n") })
		return respclient.New(near, respclient.Options{}), nil
	}
	up, down := topology.Node{ID: bus.NodeID{1}, Linked: true}, topology.Node{ID: bus.NodeID{2}}
	for name, c := range map[string]struct {
		members []topology.Node
		wait    time.Duration
	}{
		"no other member":       {nil, 0},
		"one member is down":    {[]topology.Node{up, down}, answerDelay},
		"none is connected yet": {[]topology.Node{down}, maxScriptWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			resumed, quit, start := make(chan struct{}), make(chan struct{}), time.Now()
			defer close(quit)
			copier := &scriptCopier{
				scripts: lua.New(lua.Options{}), view: func() *topology.View { return &topology.View{Nodes: c.members} },
				dial: dialMemberWithoutScripts, resume: func() { close(resumed) },
			}
			go copier.run(quit)
			<-resumed
			require.Equal(t, c.wait, time.Since(start), name)
		})
	}
}
