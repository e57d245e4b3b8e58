package repl

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEngineWithTheCallbacksOfTheFirstRelease(t *testing.T) {
	withCallbacks := func(n *testNode, d *Deps) {
		d.Storage, d.Exclusive, d.Save = nil, n.storage.exclusive, n.storage.save
		d.Detach, d.HoldWrites, d.Apply = testDispatcher{}.Detach, testDispatcher{}.HoldWrites, n.apply
	}
	primary, replica := nodeWith(t, withCallbacks).start(), nodeWith(t, withCallbacks).start()
	c := dial(t, primary.addr())
	require.Equal(t, "OK", c.do("SET", "in the snapshot", "1"))
	follow(t, replica, primary.port)
	up(t, replica)
	require.Equal(t, "OK", c.do("SET", "in the stream", "2"))
	same(t, primary, replica)
	require.Len(t, replica.dump(), 2)
}
