package forwarding

import (
	"cmp"
	"encoding/binary"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// inboundLink is the receiving end of a link: a connection over which an entry node forwards the requests of its endpoint clients. Each
// request gets exactly one reply, except contexts, scripts and the queued commands of a transaction, which get none. Owned by the
// connection's event loop.
type inboundLink struct {
	node Node // immutable

	login      *acl.Account         // the user that opened it
	mayForward func(*acl.User) bool // reports whether a version of login may have a link
	checked    *acl.User            // the last version that passed
	closed     chan struct{}        // immutable; closed with the connection

	origin     string       // see LinkFromNode
	user       *acl.Account // named by the last context that named an existing one
	mark       mark         // of the last context
	addr       []byte       // of the endpoint client
	name       []byte       // of the endpoint client
	reader     bool         // see LinkFromReader
	batch      uint64       // counts the batches
	batchStart int64        // replyBytes when the current batch began
	batchNs    int64        // spent on the slow commands of the current batch
	queued     int          // commands of the transaction that are still to come
	err        resp.Error   // fails the next request that gets a reply

	scripts  linkScripts
	deferral *deferral // nil before LinkDefers

	confined  bool        // the current batch has a version request
	versioned *slot.Set   // the slots of that request
	slots     []slot.Slot // scratch of serveVersion
}

// Node is what a link uses of its node. All fields are required.
type Node struct {
	ACL    *acl.List
	Table  *command.Table
	Store  *store.Store
	Offset func() int64  // returns the end of the replication stream
	Report func() string // returns the reply after LinkReport
	Script func(digest []byte) (body string, cached bool)
}

// NewLink turns a connection into a link, which has all permissions. The link is closed at its next request if login is deleted, or
// changed so that mayForward returns false.
func NewLink(node Node, conn *server.Conn, s *session.Session, login *acl.Account, mayForward func(*acl.User) bool) *Hook {
	s.SetAccount(login)
	s.Set(session.NoEvict)
	s.Clear(session.Unix) // whether a client is local depends on its own address
	conn.SetShared()
	conn.CloseOnDoubt()
	conn.SetProto(resp.RESP3) // invalidations must be distinguishable from replies in either protocol
	k := &inboundLink{node: node, login: login, mayForward: mayForward, closed: make(chan struct{})}
	return &Hook{conn: conn, sess: s, link: k, declines: true}
}

// NodeAccount has all permissions. It is in no list of users, so it never changes.
var NodeAccount = acl.NewList().Default()

// maxLinkOutput is the unsent output at which a link's further requests wait. Output limits apply to each reply instead.
const maxLinkOutput = 4 << 20

// maxBatchOutput is the size of a batch's replies at which its other requests are skipped. The entry node must buffer all replies
// that it has asked for, even if its client does not read them.
const maxBatchOutput = 4 << 20

// The rest of a batch is also skipped when its commands of slowCommandNs or more have taken maxBatchNs, because the requests of other
// clients wait behind it.
const (
	slowCommandNs = 20e3
	maxBatchNs    = 8e6
)

// replyBytes returns the size of all replies of a link so far.
func (h *Hook) replyBytes() int64 {
	n := h.conn.Sent() + int64(h.conn.Pending())
	if d := h.link.deferral; d != nil {
		n += int64(d.data.Len())
	}
	return n
}

var overflowReply = []byte(string(LinkOverflow) + "ERR The reply exceeds client-output-buffer-limit or maxmemory-clients on the node that owns the key\r\n")

// MayForward returns a function that reports whether a user may open a link with this call, and keep it. A link has all
// permissions, so the permission for the call alone is enough only for nodeUser, which returns "" if there is none.
func MayForward(cmd *command.Command, argv [][]byte, nodeUser func() string) func(*acl.User) bool {
	argv = calls.CloneArgv(argv)
	return func(u *acl.User) bool {
		why, _ := cmd.Permission(u, argv, new([]command.KeyRef))
		return u.MayAll() || why == acl.Allowed && u.Name != "" && u.Name == nodeUser()
	}
}

// authorized reports whether the link's user may still forward requests.
func (k *inboundLink) authorized() bool {
	u := k.login.User()
	if u == nil || u != k.checked && !k.mayForward(u) {
		return false
	}
	k.checked = u
	return true
}

// awaitOutput postpones the running request until the connection's output has been sent.
func awaitOutput(sc *server.Conn) {
	sc.Yield()
	sc.Pause()
	sc.LimitInput()
	sc.OnDrained(func() {
		sc.UnlimitInput()
		sc.Resume()
	})
}

func (h *Hook) serveLink(p Path, argv [][]byte) {
	switch k := h.link; {
	case !k.authorized():
		k.deferral.restore()
		writeDeclined(&h.conn.Out, LinkClosing)
		h.conn.CloseAfterReply()
	case h.conn.Pending() >= maxLinkOutput:
		awaitOutput(h.conn)
	case isLinkContext(argv):
		h.setLinkContext(p, argv[0])
	case len(argv) == 2 && string(argv[0]) == linkScriptWord:
		h.loadForLink(p, argv[1])
	case k.queued > 0:
		k.queued--
		h.queueFromLink(p, argv)
	case k.deferral != nil:
		k.deferral.serve(argv)
	default:
		h.answer(p, argv)
	}
}

// answer handles a request of a link that gets a reply.
func (h *Hook) answer(p Path, argv [][]byte) {
	k, s, out := h.link, h.sess, &h.conn.Out
	switch {
	case h.declined || h.replyBytes()-k.batchStart >= maxBatchOutput || k.batchNs >= maxBatchNs:
		h.declined = true
		s.EndMulti()
		writeDeclined(out, LinkSkipped)
	case k.err != "" && s.Any(session.Multi):
		p.Discard()
		out.Error(resp.ErrExecAbortBecause(k.err))
	case k.err != "":
		out.Error(k.err)
	case h.context.Flags&LinkAsNode != 0 && k.mark == markReport:
		out.Simple(k.node.Report())
	case len(argv) == 2 && string(argv[0]) == linkVersionWord:
		h.serveVersion(p, argv[1])
	case k.scripts.checked && !h.keepScripts(argv):
		s.EndMulti()
		h.Decline(LinkNoScript)
	default:
		k.scripts.used = true
		flags := h.context.Flags
		if flags&LinkAsking != 0 {
			s.Set(session.AskingOnce)
		}
		if flags&LinkUntracked != 0 {
			s.Set(session.TrackCaching) // the link tracks in OPTOUT mode
		}
		if flags&LinkMayWait != 0 {
			p.Serve(argv)
		} else {
			h.serveOrDecline(p, argv)
			if p.Took() >= slowCommandNs {
				k.batchNs += p.Took()
			}
		}
	}
}

func (h *Hook) setLinkContext(p Path, word []byte) {
	k, s, x := h.link, h.sess, &h.context
	addr, name, user, ok := x.parse(word)
	if !ok {
		h.conn.Close(server.ErrProtocol)
		return
	}
	k.reader = k.mark == markFromReader
	k.scripts.checked = k.mark == markHasScripts || k.reader && k.scripts.checked
	k.scripts.dropUsed()
	k.mark = markOf(addr)
	switch k.mark {
	case markFromNode:
		k.origin = string(name)
	case markForReads:
		h.anyCopy = true
	case markDefers:
		k.deferral = cmp.Or(k.deferral, &deferral{hook: h, path: p})
	}
	if x.Flags&LinkChained == 0 {
		k.batch++
		h.declined, k.batchStart, k.batchNs, k.confined = false, h.replyBytes(), 0, false
	}
	k.addr, k.name, k.queued, k.err = append(k.addr[:0], addr...), append(k.name[:0], name...), 0, ""
	account, forClient := NodeAccount, x.Flags&LinkAsNode == 0
	if forClient {
		if k.user == nil || k.user.Name != string(user) || k.user.User() == nil {
			k.user = k.node.ACL.Get(string(user))
		}
		account = k.user
		if account == nil {
			k.err = ErrUnknownUser
		} else {
			k.err = refuseRemote(account.User(), x.Login)
		}
	} else if x.Login != 0 {
		k.err = refuseOnBehalf(k.node, x, user)
	}
	if s.Account() != account {
		s.SetAccount(account)
	}
	s.SetEndpoint(forClient)
	if forClient && x.Flags&LinkNoEvict == 0 {
		h.conn.BoundSharedReplies(overflowReply)
	} else {
		h.conn.BoundSharedReplies(nil)
	}
	if x.DB >= k.node.Store.Databases() {
		k.err = resp.ErrDBIndexOutOfRange
	} else if s.DB() != x.DB {
		s.Select(x.DB)
	}
	proto := resp.RESP2
	if x.Flags&LinkRESP3 != 0 {
		proto = resp.RESP3
	}
	if s.Proto() != proto {
		s.SetProto(proto)
	}
	s.Clear(session.NoTouch | session.AskingOnce | session.TrackCaching)
	if x.Flags&LinkNoTouch != 0 {
		s.Set(session.NoTouch)
	}
	if x.Flags&LinkUnwatch != 0 {
		p.Unwatch()
	}
	if x.Flags&LinkAllWrites != 0 {
		s.WriteOffset = k.node.Offset()
	}
	if x.Flags&LinkMulti != 0 {
		s.Set(session.Multi)
		k.queued = x.Queued
	}
}

// queueFromLink queues a command without a reply. The gates and the route are checked at EXEC.
func (h *Hook) queueFromLink(p Path, argv [][]byte) {
	if cmd, err := p.AdmitQueued(argv); err != "" {
		h.link.err = cmp.Or(h.link.err, err)
	} else {
		h.sess.Enqueue(cmd, argv)
	}
}

// serveVersion answers the request of AppendVersionRequest.
func (h *Hook) serveVersion(p Path, list []byte) {
	k := h.link
	if k.versioned == nil {
		k.versioned = new(slot.Set)
	}
	*k.versioned, k.confined, k.slots = slot.Set{}, true, k.slots[:0]
	for ; len(list) >= 2; list = list[2:] {
		if s := binary.LittleEndian.Uint16(list) % slot.Count; !k.versioned.Has(s) {
			k.versioned.Add(s)
			k.slots = append(k.slots, s)
		}
	}
	if version, ok, yielded := p.Version(k.slots); ok {
		h.conn.Out.Int(int64(version))
	} else if !yielded {
		h.Decline(LinkMustWait)
	}
	calls.Trim(&k.slots)
}
