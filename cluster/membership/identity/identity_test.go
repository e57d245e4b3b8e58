package identity

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp/acl"
)

type node struct {
	*Tickets
	peer                   *node
	sent                   *bus.Ticket
	open, distrusts, alone bool
	sharesLogin            bool
	revoked                *acl.Account
}

var peerID = bus.NodeID{1}

func (n *node) Send(_ bus.NodeID, m *bus.Ticket) { n.sent = m; n.peer.Receive(peerID, m) }
func (n *node) TrustsBus() bool                  { return !n.distrusts }
func (n *node) Open() bool                       { return n.open }
func (n *node) SharesLogin() bool                { return n.sharesLogin }
func (n *node) Revoke(c acl.Change)              { n.revoked = c.Account }

func (n *node) Members() []bus.NodeID {
	if n.alone {
		return nil
	}
	return []bus.NodeID{peerID}
}

func pair() (a, b *node) {
	a, b = new(node), new(node)
	a.Tickets, a.peer, b.Tickets, b.peer = New(a), b, New(b), a
	return a, b
}

func TestTicketAdmitsOneLoginOfAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair()
		request := func() []byte {
			password, err := a.Request(t.Context(), peerID)
			require.NoError(t, err)
			return []byte(password)
		}
		refuses := func(password []byte, why string) {
			_, ok := b.Redeem(password)
			require.False(t, ok, why)
		}
		password := request()
		refuses(a.sent.Hash, "the bus does not carry the password")
		account, ok := b.Redeem(password)
		require.True(t, ok && account.User().MayAll() && b.IsMember(account.User()))
		b.Receive(peerID, a.sent)
		refuses(password, "it is used, although it was announced again")

		password = request()
		time.Sleep(lifetime + 1)
		refuses(password, "it has expired")

		password, b.alone = request(), true
		b.Review()
		refuses(password, "the member is forgotten")
		require.Same(t, account, b.revoked)
		require.EqualValues(t, 1, b.Len())
	})
}

func TestWhoIsDeclined(t *testing.T) {
	a, b := pair()
	request := func() error {
		_, err := a.Request(t.Context(), peerID)
		return err
	}
	a.open = true
	require.ErrorIs(t, request(), ErrDeclined, "a newcomer without a password")
	b.open = true
	b.Review()
	b.open = false
	require.ErrorIs(t, request(), ErrDeclined, "a known member without a password")
	a.open = false
	require.NoError(t, request())
	b.distrusts = true
	require.ErrorIs(t, request(), ErrDeclined)
}

func TestPasswordThatIsSetAfterAnOpenStart(t *testing.T) {
	for name, c := range map[string]struct {
		peerWasOpen, shared bool
		want                error
	}{
		"the node has lost its password":       {false, false, ErrDeclined},
		"the first password, node by node":     {true, false, nil},
		"the shared state has repaired a loss": {false, true, nil},
	} {
		a, b := pair()
		a.open, b.open = true, c.peerWasOpen
		a.Start()
		a.Review()
		a.open, b.open, a.sharesLogin = false, false, c.shared
		a.Review()
		_, err := a.Request(t.Context(), peerID)
		require.Equal(t, c.want, err, name)
		require.Equal(t, c.want != nil, a.MayHaveLostPassword(), name)
	}
}

func FuzzTicket(f *testing.F) {
	f.Add([]byte(hashOf(nil)), []byte{}, false, false)
	f.Add([]byte(hashOf(nil)), []byte{}, false, true)
	f.Add([]byte{}, []byte{}, false, false)
	f.Fuzz(func(t *testing.T, hash, password []byte, open, reply bool) {
		_, b := pair()
		b.Receive(peerID, &bus.Ticket{Hash: hash, Open: open, Reply: reply, Accepted: true})
		_, ok := b.Redeem(password)
		require.Equal(t, hashOf(password) == string(hash) && !open && !reply, ok)
	})
}
