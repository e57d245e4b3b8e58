package dispatch_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/tracking"
)

// broadcastReceiver is a client in BCAST mode.
type broadcastReceiver chan string

func (broadcastReceiver) Tracks() tracking.State { return tracking.State{On: true, Broadcast: true} }
func (broadcastReceiver) Subscribed() bool       { return false }
func (broadcastReceiver) Broken()                {}

func (b broadcastReceiver) Invalidate(_ any, m *tracking.Message) { b <- string(m.Form(resp.RESP3)) }

func TestBroadcastOfATransactionIsOneMessage(t *testing.T) {
	r := newRig(t, nil, nil)
	messages, table := make(broadcastReceiver, 2), r.d.Tracking()
	r.s.NoteTouched(1)
	table.Enter()
	table.Join(tracking.NewClient(messages), "a:")

	c := r.dial().send("MULTI", "SET a:1 x", "STALL", "SET a:2 x", "EXEC")
	resume := <-r.stall
	table.Flush(nil) // as another event loop does at the end of its round
	resume <- func() {}
	c.want("+OK", "+QUEUED", "+QUEUED", "+QUEUED", "*3", "+OK", "+OK", "+OK")
	require.Equal(t, ">2\r\n$10\r\ninvalidate\r\n*2\r\n$3\r\na:1\r\n$3\r\na:2\r\n", <-messages)
}
