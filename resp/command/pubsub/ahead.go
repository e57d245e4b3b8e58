package pubsub

import (
	"bytes"
	"sync"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/glob"
)

// A subscription in a cluster waits for the other nodes. A client that reconnects sends thousands in one pipeline, so the one that
// waits also claims the names of those that directly follow it. They then run as ordinary commands, but need no wait of their own.

// aheadLasts is how long after the wait an unused claim is kept. Its command may never run, as when the client disconnects.
const aheadLasts = time.Second

type subscription struct {
	kind channel.Kind
	name string
}

// claims are the names that one client has claimed and not yet subscribed to.
type claims struct {
	others Others // immutable

	mu    sync.Mutex // guards names, which the timer of aheadLasts also changes; others is called without it
	names map[subscription]struct{}
}

// claim adds the names that s lacks, and returns the wait for them, or nil.
func (p *claims) claim(s *channel.Subscriber, k channel.Kind, names [][]byte) (await func(ready func()), bytesHeld int64) {
	var fresh [][]byte
	p.mu.Lock()
	for _, name := range names {
		sub := subscription{k, string(name)}
		if _, claimed := p.names[sub]; !claimed && !s.Has(k, name) {
			p.names[sub] = struct{}{}
			fresh = append(fresh, name)
		}
	}
	p.mu.Unlock()
	if len(fresh) == 0 {
		return nil, 0
	}
	return p.others.Claim(k, fresh), subscriptionGrowth(s, k, fresh)
}

// take removes the claims for names, which the caller must then release. It does nothing and reports false if s needs a name that
// has no claim.
func (p *claims) take(s *channel.Subscriber, k channel.Kind, names [][]byte) (taken [][]byte, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range names {
		if _, claimed := p.names[subscription{k, string(name)}]; !claimed && !s.Has(k, name) {
			return nil, false
		}
	}
	for _, name := range names {
		sub := subscription{k, string(name)}
		if _, claimed := p.names[sub]; claimed {
			delete(p.names, sub)
			taken = append(taken, name)
		}
	}
	return taken, true
}

func (p *claims) unused() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.names)
}

func (p *claims) releaseAll() {
	p.mu.Lock()
	names := p.names
	p.names = nil
	p.mu.Unlock()
	for sub := range names {
		p.others.Release(sub.kind, [][]byte{[]byte(sub.name)})
	}
}

// namesAhead returns copies of the names in the subscriptions that directly follow c, by kind. It stops at one that will be refused.
func namesAhead(c *command.Ctx) map[channel.Kind][][]byte {
	user := c.Sess.User()
	if c.Conn == nil || user == nil {
		return nil
	}
	ahead := map[channel.Kind][][]byte{}
	c.Conn.PeekRequests(func(argv [][]byte) bool {
		var k channel.Kind
		switch {
		case command.Is(argv[0], "SUBSCRIBE"):
			k = channel.Channel
		case command.Is(argv[0], "PSUBSCRIBE"):
			k = channel.Pattern
		default:
			return false
		}
		for _, name := range argv[1:] {
			if !user.MayListen(name, k == channel.Pattern) || k == channel.Pattern && glob.TooComplex(name) {
				return false
			}
			ahead[k] = append(ahead[k], bytes.Clone(name))
		}
		return true
	})
	return ahead
}

// joinInCluster subscribes once the other nodes know of names.
func (f *family) joinInCluster(c *command.Ctx, s *channel.Subscriber, k channel.Kind, names [][]byte) {
	sess, conn := c.Sess, c.Conn
	if p := f.ahead.get(s); p != nil {
		if taken, ok := p.take(s, k, names); ok {
			join(s, k, names, sess, conn, c.Out)
			p.others.Release(k, taken)
			return
		}
		f.forget(s, p)
	}
	p := &claims{others: f.Others, names: map[subscription]struct{}{}}
	if sess.Endpoint() {
		p.others = f.EndpointOthers
	}
	await, held := p.claim(s, k, names)
	if await == nil || c.Nested > 0 {
		join(s, k, names, sess, conn, c.Out)
		p.releaseAll()
		return
	}
	for kind, later := range namesAhead(c) {
		awaitLater, heldLater := p.claim(s, kind, later)
		await, held = inTurn(await, awaitLater), held+heldLater
	}
	cmd, account, logDenial := c.Cmd, sess.Account(), c.Host.DenialLog(c)
	ticket := c.Park(command.Park{Gone: p.releaseAll, Bytes: held})
	await(func() {
		ticket.Finish(func(w *resp.Writer) {
			// A change of the ACL disconnects only the clients that have already subscribed.
			if name, denied := deniedName(sess.User(), k, names); denied {
				argv := append([][]byte{[]byte(cmd.Name)}, names...)
				logDenial(command.Denial{User: account.Name, Cmd: cmd, Argv: argv, Reason: acl.DeniedChannel, Object: string(name)})
				w.Error(resp.ErrNoPermChannel)
				p.releaseAll()
				return
			}
			taken, _ := p.take(s, k, names)
			join(s, k, names, sess, conn, w)
			p.others.Release(k, taken)
			f.keep(s, p)
		})
	})
}

// deniedName returns the first of names that user may not subscribe to. user is nil if the account was deleted.
func deniedName(user *acl.User, k channel.Kind, names [][]byte) (name []byte, denied bool) {
	for _, name := range names {
		if user == nil || !user.MayListen(name, k == channel.Pattern) {
			return name, true
		}
	}
	return nil, false
}

// inTurn combines two waits. second may be nil.
func inTurn(first, second func(ready func())) func(ready func()) {
	if second == nil {
		return first
	}
	return func(ready func()) { first(func() { second(ready) }) }
}

// keep leaves the unused claims of p to the next commands of s.
func (f *family) keep(s *channel.Subscriber, p *claims) {
	if p.unused() == 0 {
		return
	}
	f.ahead.set(s, p)
	time.AfterFunc(aheadLasts, func() { f.forget(s, p) })
}

func (f *family) forget(s *channel.Subscriber, p *claims) {
	f.ahead.remove(s, p)
	p.releaseAll()
}

// claimsByClient has the claims that outlast their command. It is safe for concurrent use.
type claimsByClient struct {
	mu       sync.Mutex // guards byClient; no other lock is taken under it
	byClient map[*channel.Subscriber]*claims
}

func (m *claimsByClient) get(s *channel.Subscriber) *claims {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byClient[s]
}

func (m *claimsByClient) set(s *channel.Subscriber, p *claims) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byClient == nil {
		m.byClient = map[*channel.Subscriber]*claims{}
	}
	m.byClient[s] = p
}

func (m *claimsByClient) remove(s *channel.Subscriber, p *claims) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byClient[s] == p {
		delete(m.byClient, s)
	}
}
