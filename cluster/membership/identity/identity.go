// Package identity lets a member log in to another member's client port by its identity on the cluster bus, whatever the users and
// passwords are. The member draws a one-time password, the ticket, announces its hash over the bus, and presents it in AUTH. The
// package relies on the bus to authenticate the announcement; docs/reference/security.md gives the argument.
package identity

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp/acl"
)

// User is the user name in the AUTH of a member. No ACL user can have it, because it contains a space.
const User = "cluster member"

const (
	lifetime    = 10 * time.Second // of a ticket
	maxTickets  = 1 << 16          // that have been announced to this node and have not expired
	resendAfter = 250 * time.Millisecond
	sends       = 4
)

// The errors of Request.
var (
	ErrDeclined   = errors.New("the login requires a password")
	ErrUnanswered = errors.New("the member does not answer on the cluster bus")
)

// Host is the node. Any goroutine may call its methods, which must not block.
type Host interface {
	// Send may drop the message.
	Send(to bus.NodeID, m *bus.Ticket)
	// Members lists the other members.
	Members() []bus.NodeID
	// TrustsBus reports whether this node uses and accepts tickets.
	TrustsBus() bool
	// Open reports whether the default user needs no password.
	Open() bool
	// SharesLogin reports whether the shared state defines the default user, so that all members have agreed to its password.
	SharesLogin() bool
	// Revoke closes the connections of a deleted account.
	Revoke(acl.Change)
}

type ticket struct {
	account *acl.Account // nil once the ticket is used, so that a repeated announcement does not renew it
	expires time.Time
}

type request struct {
	to   bus.NodeID
	hash string
}

// Tickets is both sides of the protocol. It is safe for concurrent use.
type Tickets struct {
	host Host

	mu       sync.Mutex // guards the fields below
	users    *acl.List  // private, so that no ACL command reaches it
	accounts map[bus.NodeID]*acl.Account
	byHash   map[string]ticket
	requests map[request]chan bool // capacity 1
	// openTo has the members that must treat this node as open, whatever its password is by now; see Start. It only shrinks.
	openTo map[bus.NodeID]bool
}

// New returns Tickets without calling the host.
func New(h Host) *Tickets {
	return &Tickets{
		host: h, users: acl.NewList(), accounts: map[bus.NodeID]*acl.Account{}, byHash: map[string]ticket{}, requests: map[request]chan bool{},
	}
}

func hashOf(password []byte) string {
	sum := sha256.Sum256(password)
	return string(sum[:])
}

// probeHash is announced only to learn whether a member is open. No known password has this hash.
var probeHash = make([]byte, sha256.Size)

// Start must be called before the node serves clients. A member that starts without a password may have lost it, and any client
// can then set another. It therefore presents itself as open to each member, until that member turns out to be open too.
func (t *Tickets) Start() {
	if t.host.Open() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.openTo = map[bus.NodeID]bool{}
		for _, id := range t.host.Members() {
			t.openTo[id] = true
		}
	}
}

// MayHaveLostPassword reports whether the node started without a password, and some member may have required one all along.
func (t *Tickets) MayHaveLostPassword() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.openTo) > 0
}

// Request returns a password with which User can log in to a member once.
func (t *Tickets) Request(ctx context.Context, to bus.NodeID) (string, error) {
	if !t.host.TrustsBus() {
		return "", ErrDeclined
	}
	password := rand.Text()
	r, answer := request{to, hashOf([]byte(password))}, make(chan bool, 1)
	t.mu.Lock()
	t.requests[r] = answer
	startedOpen := t.openTo[to]
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.requests, r)
	}()
	for range sends {
		t.host.Send(to, &bus.Ticket{Hash: []byte(r.hash), Open: startedOpen || t.host.Open()})
		select {
		case accepted := <-answer:
			if !accepted {
				return "", ErrDeclined
			}
			return password, nil
		case <-ctx.Done():
			return "", ErrUnanswered
		case <-time.After(resendAfter):
		}
	}
	return "", ErrUnanswered
}

// Receive handles a message, and reports whether it is valid. REQUIRES: the bus has identified the sender as a member.
func (t *Tickets) Receive(from bus.NodeID, m *bus.Ticket) bool {
	switch {
	case len(m.Hash) != sha256.Size:
		return false
	case m.Reply:
		t.mu.Lock()
		defer t.mu.Unlock()
		if m.Accepted && bytes.Equal(m.Hash, probeHash) {
			delete(t.openTo, from)
		}
		select {
		case t.requests[request{from, string(m.Hash)}] <- m.Accepted:
		default:
		}
	default:
		t.host.Send(from, &bus.Ticket{Hash: m.Hash, Reply: true, Accepted: t.host.TrustsBus() && t.accept(from, m)})
	}
	return true
}

// accept declines a member that has no password while this node has one, because it would serve this node's data to any client.
func (t *Tickets) accept(from bus.NodeID, m *bus.Ticket) bool {
	exposes := m.Open && !t.host.Open()
	t.mu.Lock()
	defer t.mu.Unlock()
	if exposes || len(t.byHash) >= maxTickets {
		return false
	}
	if _, repeated := t.byHash[string(m.Hash)]; !repeated {
		t.byHash[string(m.Hash)] = ticket{t.accountLocked(from), time.Now().Add(lifetime)}
	}
	return true
}

func (t *Tickets) accountLocked(id bus.NodeID) *acl.Account {
	if t.accounts[id] == nil {
		change, err := t.users.SetUser("member:"+id.String(), []string{"on", "allkeys", "allchannels", "allcommands"})
		if err != nil {
			panic("identity: " + err.Error())
		}
		t.accounts[id] = change.Account
	}
	return t.accounts[id]
}

// Grant returns a ticket with which a member can log in to this node, for a connection that this node asks it to open.
func (t *Tickets) Grant(member bus.NodeID) (password string, ok bool) {
	password = rand.Text()
	return password, t.host.TrustsBus() && t.accept(member, &bus.Ticket{Hash: []byte(hashOf([]byte(password)))})
}

// Redeem uses up a ticket, and returns the account of its member.
func (t *Tickets) Redeem(password []byte) (*acl.Account, bool) {
	hash := hashOf(password)
	t.mu.Lock()
	defer t.mu.Unlock()
	found := t.byHash[hash]
	if found.account == nil || found.account.User() == nil || time.Now().After(found.expires) {
		return nil, false
	}
	t.byHash[hash] = ticket{expires: found.expires}
	return found.account, true
}

// ExpectedUser returns User if another member could log in with a ticket, and otherwise "".
func (t *Tickets) ExpectedUser() string {
	if t.host.TrustsBus() && len(t.host.Members()) > 0 {
		return User
	}
	return ""
}

// IsMember reports whether u came from Redeem.
func (t *Tickets) IsMember(u *acl.User) bool {
	account := t.users.Get(u.Name)
	return account != nil && account.User() == u
}

// Len returns the number of stored tickets.
func (t *Tickets) Len() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int64(len(t.byHash))
}

// probe asks the members in openTo whether they are open.
func (t *Tickets) probe() {
	if !t.MayHaveLostPassword() {
		return
	}
	members, agreed := t.host.Members(), t.host.SharesLogin()
	t.mu.Lock()
	maps.DeleteFunc(t.openTo, func(id bus.NodeID, _ bool) bool { return agreed || !slices.Contains(members, id) })
	unknown := slices.Collect(maps.Keys(t.openTo))
	t.mu.Unlock()
	for _, id := range unknown {
		t.host.Send(id, &bus.Ticket{Hash: probeHash, Open: true})
	}
}

// Review drops expired tickets, disconnects the nodes that are no longer members, and probes. Call it about once a second.
func (t *Tickets) Review() {
	t.probe()
	t.mu.Lock()
	now, former := time.Now(), maps.Clone(t.accounts)
	maps.DeleteFunc(t.byHash, func(_ string, k ticket) bool { return now.After(k.expires) })
	for _, id := range t.host.Members() {
		delete(former, id)
	}
	var revoked []acl.Change
	for id, account := range former {
		change, _ := t.users.Delete(account.Name)
		revoked = append(revoked, change)
		delete(t.accounts, id)
	}
	t.mu.Unlock()
	for _, change := range revoked {
		t.host.Revoke(change)
	}
}
