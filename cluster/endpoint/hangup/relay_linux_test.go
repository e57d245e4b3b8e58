package hangup

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func socketPair(t *testing.T) (ours, theirs int) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = unix.Close(fds[0])
		_ = unix.Close(fds[1])
	})
	return fds[0], fds[1]
}

func TestRelayCutsOnlyTheLinkOfAClientThatHasLeft(t *testing.T) {
	var r Relay
	defer r.Close()
	tie := func(left bool) (_ *Tie, disconnect func(), owner int) {
		client, application := socketPair(t)
		link, owner := socketPair(t)
		require.True(t, r.Watch(client))
		return r.Tie(client, link, func() bool { return left }), func() { require.NoError(t, unix.Shutdown(application, unix.SHUT_WR)) }, owner
	}
	present, _, _ := tie(true)
	answered, disconnect, _ := tie(true)
	r.Untie(answered)
	disconnect()
	reused, disconnect, _ := tie(false)
	disconnect()
	departed, disconnect, owner := tie(true)
	disconnect()

	n, err := unix.Read(owner, make([]byte, 1))
	require.NoError(t, err)
	require.Zero(t, n)
	require.Equal(t, []bool{false, false, false, true}, []bool{r.Untie(present), r.Untie(answered), r.Untie(reused), r.Untie(departed)})
}
