package dispatch_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// In a cluster, SUBSCRIBE changes the session only when its ticket is finished.
func TestStateAddedByAFinishedTicketIsCounted(t *testing.T) {
	const size = 1 << 20
	tickets := make(chan command.Ticket, 1)
	r := newRig(t, nil, tickets)
	c := r.dial().send("PARK 0")
	ticket := <-tickets
	sess, conn, _ := r.d.Client(1)
	ticket.Finish(func(w *resp.Writer) {
		sess.SetName(strings.Repeat("n", size))
		w.OK()
	})
	c.want("+OK")
	require.Greater(t, conn.Memory(), int64(size))
}
