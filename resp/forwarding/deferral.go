package forwarding

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/server"
)

// A link carries the requests of many clients, so a reply that waits for a commit must not delay the replies behind it. After
// LinkDefers, the link keeps such a reply outside its output. The rest of its batch follows it there, so that each client's replies stay
// in order. Deferred replies are sent in their own order.
//
// The entry node learns of them only if another reply overtakes them: LinkDeferred then precedes that reply, and LinkResumed each of
// them. A link that carries only writes therefore sends no additional message.

const (
	// deferralAccountingStep is the change of the deferred replies' memory that is reported.
	deferralAccountingStep = 64 << 10
	// deferredReplyBytes is the memory of a deferredReply.
	deferredReplyBytes = 40
)

// deferredReply describes a reply that waits outside the output.
type deferredReply struct {
	need    int64
	written int64 // the total that the log must have written; see AwaitLog
	batch   uint64
	size    int
	read    bool // the request has had no effect
}

// deferral holds the deferred replies of a link. It implements server.Deferral. Owned by the connection's event loop.
type deferral struct {
	hook *Hook
	path Path

	replies   []deferredReply
	data      bytes.Buffer // of replies, in order
	announced int          // the leading replies for which LinkDeferred has been written
}

// serve answers a request, and defers the reply if it must wait.
func (d *deferral) serve(argv [][]byte) {
	h, conn, out := d.hook, d.hook.conn, &d.hook.conn.Out
	// The announcement must precede the reply, so it is written now and removed if the reply is deferred too.
	beforeAnnouncement, announced := out.Len(), d.announced
	d.announce()
	start := out.Len()
	h.answer(d.path, argv)

	need, read := d.path.Need()
	follows := len(d.replies) > 0 && d.replies[len(d.replies)-1].batch == h.link.batch
	if !follows && conn.Released(need) {
		return
	}
	conn.EndReply()
	switch size := out.Len() - start; {
	case conn.Closing():
	case size == 0 && conn.Paused(): // the reply comes later, and must not overtake its batch
		d.restore()
	case size == 0: // the request has yielded
	case size > maxLinkOutput && !follows: // it stays in the output, which saves a copy
	default:
		d.path.ForgetNeed()
		d.data.Write(out.From(start))
		d.replies = append(d.replies, deferredReply{need: need, batch: h.link.batch, size: size, read: read})
		out.Truncate(beforeAnnouncement)
		d.announced = announced
		conn.Defer(d)
		d.account()
		if d.bytes() > maxLinkOutput {
			d.restore() // the link's further requests then wait for its output
		}
	}
}

// announce writes LinkDeferred for the replies that the entry node still expects in their place.
func (d *deferral) announce() {
	if n := len(d.replies) - d.announced; n > 0 {
		d.hook.conn.Out.RawString(string(LinkDeferred) + strconv.Itoa(n) + "\r\n")
		d.hook.conn.BeginReply()
		d.announced += n
	}
}

// send writes the next deferred reply, or something in its place.
func (d *deferral) send(reply []byte) {
	if d.announced > 0 {
		d.announced--
		d.hook.conn.Write(resumedLine)
	}
	d.hook.conn.Write(reply)
}

var resumedLine = []byte(string(LinkResumed) + "\r\n")

// remove forgets the first n replies, which have been sent.
func (d *deferral) remove(n int) {
	d.replies = slices.Delete(d.replies, 0, n)
	if len(d.replies) == 0 && d.data.Cap()+cap(d.replies)*deferredReplyBytes > deferralAccountingStep {
		d.replies, d.data = nil, bytes.Buffer{}
	}
	d.account()
}

func (d *deferral) bytes() int { return d.data.Len() + len(d.replies)*deferredReplyBytes }

func (d *deferral) account() {
	if n := int64(d.bytes()) &^ (deferralAccountingStep - 1); n != d.hook.bytes {
		d.hook.bytes = n
		d.path.UpdateCost()
	}
}

// restore moves the deferred replies to the output, where they delay all later ones. d may be nil.
// REQUIRES: called inside a request or a function given to Conn.Do.
func (d *deferral) restore() {
	if d == nil || len(d.replies) == 0 {
		return
	}
	conn := d.hook.conn
	conn.EndReply()
	conn.BeginReply()
	var need int64
	read := true
	for _, r := range d.replies {
		need, read = max(need, r.need), read && r.read
		d.send(d.data.Next(r.size))
	}
	d.remove(len(d.replies))
	conn.HoldUntil(need, read)
	if !read {
		conn.Wrote()
	}
	conn.BeginReply()
}

// AwaitLog implements server.Deferral.
func (d *deferral) AwaitLog(total int64) (found bool) {
	for i := len(d.replies) - 1; i >= 0 && d.replies[i].written == 0; i-- {
		if r := &d.replies[i]; !r.read {
			r.written, found = total, true
		}
	}
	return found
}

// Release implements server.Deferral.
func (d *deferral) Release(released, written int64) (remaining bool) {
	n := 0
	for ; n < len(d.replies) && d.replies[n].need <= released && d.replies[n].written <= written; n++ {
		d.send(d.data.Next(d.replies[n].size))
	}
	if n > 0 {
		d.remove(n)
	}
	return len(d.replies) > 0
}

// Fail implements server.Deferral. It declines a failed read, so that the entry node repeats it, unless the repeated read could see a
// later write of its batch.
func (d *deferral) Fail(policy server.HoldPolicy, released int64) (writes int64) {
	lastWrite := map[uint64]int{} // by batch
	for i, at := 0, 0; i < len(d.replies); i, at = i+1, at+d.replies[i].size {
		if r := d.replies[i]; !r.read && d.data.Bytes()[at] != LinkDeclined {
			lastWrite[r.batch] = i
		}
	}
	declined := map[uint64]bool{} // by batch
	for i, r := range d.replies {
		reply, err := d.data.Next(r.size), policy.Error(r.read)
		switch {
		case declined[r.batch]:
			reply = replyLine(LinkDeclined, LinkSkipped)
		case r.read && r.need <= released, err == "", reply[0] == LinkDeclined: // the log may lack a released write
		case r.read && i >= lastWrite[r.batch]:
			reply, declined[r.batch] = replyLine(LinkDeclined, err), true
		case r.read:
			reply = replyLine(byte(resp.KindError), err)
		default:
			reply = replyLine(byte(resp.KindError), err)
			writes++
		}
		d.send(reply)
	}
	d.hook.declined = d.hook.declined || declined[d.hook.link.batch]
	d.remove(len(d.replies))
	return writes
}

func replyLine(kind byte, text resp.Error) []byte {
	return []byte(string(kind) + string(text) + "\r\n")
}
