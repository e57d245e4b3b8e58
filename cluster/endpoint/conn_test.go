package endpoint

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
)

// A handler's send can reach the loop after the client has left and its watches have ended.
func TestExecOfClosedClientIsNotSentWithoutItsWatches(t *testing.T) {
	l := newLoop(new(Endpoint), new(server.Loop))
	p := &peer{loop: l}
	c := &conn{loop: l, sess: new(session.Session), task: &task{cancel: func() {}}}
	k := &link{peer: p, pinnedBy: c, watched: true}
	c.pins, c.watches = []*link{k}, []Watch{{Link: &Link{link: k}}}

	c.abandon()
	done := make(chan result, 1)
	k.send(&request{raw: []byte(execRequest), call: &callState{done: func(res result) { done <- res }}}, new(forwarding.LinkContext))

	require.Empty(t, p.idle)
	require.Len(t, done, 1)
	require.Equal(t, &NotRunError{errLinkLost}, (<-done).err())
}
