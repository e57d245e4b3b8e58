package dispatch_test

import (
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/server"
)

// newUntimedRig returns a rig whose commands take no time. A link skips the rest of a batch that has been slow, as on a busy machine.
func newUntimedRig(t *testing.T) *rig { return newRigWithClock(t, nil, nil, func() int64 { return 1 }) }

// dialLink opens a link, which sends the given marks first.
func (r *rig) dialLink(marks ...string) *dialed {
	c := r.dial()
	c.send("LINK").want("+OK")
	for _, addr := range marks {
		c.send(linkContext(addr))
	}
	return c
}

func linkContext(addr string) string {
	x := forwarding.LinkContext{Flags: forwarding.LinkAsNode, Addr: addr}
	return strings.TrimSuffix(string(x.Append(nil)), "\r\n")
}

// newBatch starts the requests of another client of a link.
var newBatch = linkContext("10.0.0.1:1000")

func TestRepliesOvertakeOtherBatchesOnALink(t *testing.T) {
	r := newUntimedRig(t)
	m := newManualCommit(r)
	link := r.dialLink(forwarding.LinkDefers)
	link.send(newBatch, "GET other", "INCR a", "GET other", newBatch, "GET a", newBatch, "EXISTS other")
	link.want("$-1", "<3", ":0")
	first := m.Need()
	m.write(link, newBatch, "INCR a")
	r.requireHeld(link)

	r.srv.Release(first)
	link.want("@", ":1", "@", "$-1", "@", "$1", "1")
	r.requireHeld(link)
	m.release()
	link.want(":2")
	link.send(newBatch, "GET a").want("$1", "2")
}

func TestLinkOfAnEarlierReleaseKeepsItsOrder(t *testing.T) {
	r := newUntimedRig(t)
	m := newManualCommit(r)
	link := m.write(r.dialLink(), newBatch, "INCR a", newBatch, "EXISTS other")
	r.requireHeld(link)
	m.release()
	link.want(":1", ":0")
}

func TestDeferredRepliesFail(t *testing.T) {
	declined, skipped := "^"+string(resp.ErrReadInDoubt), "^"+string(forwarding.LinkSkipped)
	for policy, want := range map[server.HoldPolicy][]string{
		server.FailHeld:       {inDoubt, ":0", readInDoubt, inDoubt, declined, skipped, skipped},
		server.FailHeldWrites: {inDoubt, ":0", ":1", inDoubt, ":1", ":0", ":0"},
	} {
		r := newUntimedRig(t)
		newManualCommit(r)
		link := r.dialLink(forwarding.LinkDefers)
		link.send(newBatch, "INCR a", "EXISTS other", newBatch, "EXISTS a", "INCR b", newBatch, "EXISTS b", "EXISTS other")
		require.Eventually(t, func() bool { return r.d.Commands() == 7 }, time.Minute, time.Millisecond)
		r.srv.SetHoldPolicy(policy)
		link.want(want[:6]...)
		link.send("EXISTS other").want(want[6])
	}
}

func TestClosingLinkSendsItsDeferredRepliesFirst(t *testing.T) {
	r := newUntimedRig(t)
	m := newManualCommit(r)
	link := r.dialLink(forwarding.LinkDefers)
	link.send(newBatch, "INCR a", newBatch, "EXISTS other").want("<1", ":0")
	dispatch.DeclineLink(r.srv.Conns()[0])
	r.requireHeld(link)
	m.release()
	link.want("@", ":1", "^"+string(forwarding.LinkClosing))
}

func TestDeferredRepliesAreBounded(t *testing.T) {
	r := newUntimedRig(t)
	m := newManualCommit(r)
	const size = 3 << 20
	m.write(r.dial(), "SETRANGE big "+strconv.Itoa(size-1)+" x")
	link := r.dialLink(forwarding.LinkDefers)
	link.send(newBatch, "GET big", newBatch, "EXISTS other").want("<1", ":0")
	link.send(newBatch, "GET big", newBatch, "EXISTS other")
	r.requireHeld(link)
	m.release()
	header, value := "$"+strconv.Itoa(size), strings.Repeat("\x00", size-1)+"x"
	link.want("@", header, value, header, value, ":0")
}

func TestDeferredWriteWaitsForTheLog(t *testing.T) {
	for name, end := range map[string]func(*rig, *manualCommit, *dialed){
		"the log is written": func(r *rig, m *manualCommit, link *dialed) {
			m.unwritten.Store(0)
			r.srv.LogChanged()
			link.want("@", ":1")
		},
		"the log fails": func(r *rig, m *manualCommit, link *dialed) {
			m.logFailed.Store(true)
			r.srv.LogChanged()
			require.NoError(link.t, link.SetReadDeadline(time.Now().Add(time.Minute)))
			_, err := link.Read(make([]byte, 1))
			require.ErrorIs(link.t, err, io.EOF)
		},
		"the lease expires": func(r *rig, _ *manualCommit, link *dialed) {
			r.srv.SetHoldPolicy(server.FailHeld)
			link.want("@", inDoubt)
		},
		"the link closes": func(r *rig, m *manualCommit, link *dialed) {
			dispatch.DeclineLink(r.srv.Conns()[0])
			r.requireHeld(link)
			m.unwritten.Store(0)
			r.srv.LogChanged()
			link.want("@", ":1", "^"+string(forwarding.LinkClosing))
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newUntimedRig(t)
			m := newManualCommit(r)
			m.unwritten.Store(1)
			link := r.dialLink(forwarding.LinkDefers)
			link.send(newBatch, "INCR a", newBatch, "EXISTS other").want("<1", ":0")
			m.release()
			r.requireHeld(link)
			end(r, m, link)
		})
	}
}
