package link

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sextantdb/sextant/store/feature"
	"github.com/stretchr/testify/require"
)

// guardedNode is a node with Access whose policy and members a test can change.
type guardedNode struct {
	*testNode
	keys    *Keyring
	policy  atomic.Pointer[Policy]
	members atomic.Pointer[[]Target]
}

func startGuarded(t testing.TB, id byte, passwords ...string) *guardedNode {
	keys, err := NewKeyring()
	require.NoError(t, err)
	g := &guardedNode{keys: keys}
	g.setPasswords(passwords...)
	g.setMembers()
	g.testNode = start(t, id, func(o *Options) {
		o.Auth = AuthNone
		o.Access = &Access{
			Policy: func() Policy { return *g.policy.Load() }, Members: func() []Target { return *g.members.Load() },
			Keys: keys, Save: func([]byte) error { return nil },
		}
	})
	return g
}

// startKeyless starts a node that shakes hands as release 0.1.0 does.
func startKeyless(t testing.TB, id byte) *testNode {
	return start(t, id, func(o *Options) { o.Auth = AuthNone })
}

func (g *guardedNode) setMembers(members ...Target) { g.members.Store(&members) }

// setPasswords gives the node only the hash of a password that follows "#".
func (g *guardedNode) setPasswords(passwords ...string) {
	p := Policy{Required: len(passwords) > 0}
	for _, password := range passwords {
		text, onlyHash := strings.CutPrefix(password, "#")
		p.Passwords = append(p.Passwords, NewPassword(text))
		if onlyHash {
			p.Passwords[len(p.Passwords)-1].Text = ""
		}
	}
	g.policy.Store(&p)
}

func TestJoiningNeedsACommonPassword(t *testing.T) {
	a := startGuarded(t, 1, "one", "two")
	for _, stranger := range []*guardedNode{startGuarded(t, 2), startGuarded(t, 3, "wrong")} {
		require.ErrorContains(t, stranger.Probe(t.Context(), a.addr), "no password in common")
		require.ErrorContains(t, a.Probe(t.Context(), stranger.addr), "no password in common")
	}
	require.ErrorContains(t, startKeyless(t, 4).Probe(t.Context(), a.addr), WrongAuth.String())

	b := startGuarded(t, 5, "three", "two")
	require.NoError(t, b.Probe(t.Context(), a.addr))
	require.Empty(t, a.history(), "a probe creates no link")
	b.SetPeers([]Target{a.target()})
	linked(t, a.testNode, b.testNode)
	require.True(t, b.Send(a.id, Control, []byte("hello")))
	soon(t, "frame", func() bool { return len(a.got(b.id)) == 1 })
	require.NotNil(t, a.standing(b.id, ForControl).inMAC)
}

func TestJoiningNeedsThePasswordItself(t *testing.T) {
	for _, c := range []struct {
		name                       string
		dialer, acceptor           string
		newcomer, member, admitted bool // of the dialer: member means that it lists the acceptor
		open                       bool // the dialer requires nothing
	}{
		{name: "a hash does not join", dialer: "#pw", acceptor: "pw", newcomer: true},
		{name: "nor among hashes", dialer: "#pw", acceptor: "#pw", newcomer: true},
		{name: "a newcomer discloses", dialer: "pw", acceptor: "#pw", newcomer: true, admitted: true},
		{name: "the password that it has", dialer: "pw #other", acceptor: "other #pw", newcomer: true, admitted: true},
		{name: "a member discloses to a member", dialer: "pw", acceptor: "#pw", member: true, admitted: true},
		{name: "but not to a stranger", dialer: "pw", acceptor: "#pw"},
		{name: "even if it admits strangers", dialer: "pw", acceptor: "#pw", open: true},
	} {
		dialer, acceptor := startGuarded(t, 1, strings.Fields(c.dialer)...), startGuarded(t, 2, strings.Fields(c.acceptor)...)
		policy := *dialer.policy.Load()
		policy.Newcomer, policy.Required = c.newcomer, !c.open
		dialer.policy.Store(&policy)
		if c.member {
			dialer.setMembers(acceptor.target())
		}
		if err := dialer.Probe(t.Context(), acceptor.addr); c.admitted {
			require.NoError(t, err, c.name)
		} else {
			require.ErrorContains(t, err, "hash is not enough", c.name)
		}
	}
}

func TestDialedHashHolderIsRefusedEvenIfItAdmits(t *testing.T) {
	member, stranger := startGuarded(t, 1, "pw"), startGuarded(t, 2, "#pw")
	stranger.policy.Store(&Policy{Passwords: stranger.policy.Load().Passwords})
	require.ErrorContains(t, member.Probe(t.Context(), stranger.addr), "hash is not enough")
}

func TestRefusalNamesTheReleaseOfAPeerThatProvesOnlyHashes(t *testing.T) {
	member, old := startGuarded(t, 1, "pw"), startGuarded(t, 2, "pw")
	var h hello
	var a answer
	putHead(h[:], byte(ForControl), AuthNone, Identity{ID: old.id})
	putHead(a[:], byte(accepted), AuthNone, Identity{ID: member.id})
	h[flagsAt], a[flagsAt] = flagExchange, flagExchange // as 0.11.0 sets them
	key := member.keys.public()
	copy(a.proof(), key[:])
	near, far := net.Pipe()
	defer near.Close()
	go func() { _, _ = old.dialerExchange(far, &h, &a) }()
	_, err := member.acceptorExchange(near, &h, &a)
	require.ErrorContains(t, err, "the peer runs 0.11.0")
}

func TestForgedDisclosureIsRefused(t *testing.T) {
	forger, member := startGuarded(t, 1), startGuarded(t, 2, "#pw")
	forger.policy.Store(&Policy{Newcomer: true, Passwords: []Password{{Hash: NewPassword("pw").Hash, Text: "guess"}}})
	require.Error(t, forger.Probe(t.Context(), member.addr))
}

func FuzzDisclosure(f *testing.F) {
	f.Add("a long password")
	f.Add(strings.Repeat("\x01", 2*disclosureBlock-1))
	f.Fuzz(func(t *testing.T, text string) {
		k, other, p := keys{secret: []byte("one")}, keys{secret: []byte("two")}, NewPassword(text)
		require.False(t, k.disclosed(strings.NewReader(text), p.Hash))
		var message bytes.Buffer
		if k.disclose(&message, p) == nil && text != "" {
			require.False(t, other.disclosed(bytes.NewReader(message.Bytes()), p.Hash))
			require.True(t, k.disclosed(&message, p.Hash))
		}
	})
}

func TestMembersAreRecognizedByKey(t *testing.T) {
	t.Parallel()
	a, b := startGuarded(t, 1, "new"), startGuarded(t, 2, "old")
	a.setMembers(b.target())
	b.setMembers(a.target())
	b.SetPeers([]Target{a.target()})
	linked(t, a.testNode, b.testNode)

	for _, sameID := range []*testNode{startGuarded(t, 2, "old").testNode, startKeyless(t, 2)} {
		require.Error(t, sameID.Probe(t.Context(), a.addr))
		require.Error(t, a.probe(t.Context(), sameID.addr, b.id))
	}
	require.NoError(t, startGuarded(t, 2, "new").Probe(t.Context(), a.addr), "the password replaces a lost key")

	a.setMembers()
	soon(t, "a forgotten member is disconnected", func() bool { return len(a.Links()) == 0 })
	require.Error(t, b.Probe(t.Context(), a.addr))
}

func TestKeylessMemberIsRefusedEvenWithoutAPassword(t *testing.T) {
	a, old := startGuarded(t, 1), startKeyless(t, 2)
	a.setMembers(old.target())
	require.ErrorContains(t, a.probe(t.Context(), old.addr, old.id), feature.OldestPeer)
	require.ErrorContains(t, old.Probe(t.Context(), a.addr), WrongAuth.String())
}

// After a cold upgrade, the keyring of an earlier release can have a key of zeros for a member.
func TestStoredKeyOfZerosIsLearnedByDialing(t *testing.T) {
	a, b := startGuarded(t, 1, "one"), startGuarded(t, 2)
	stored, err := ParseKeyring(fmt.Appendf(nil, "%s %x\n%s %x\n", keyringHeader, a.keys.private.Bytes(), b.id, nodeKey{}))
	require.NoError(t, err)
	a.keys.mu.Lock()
	a.keys.members = stored.members
	a.keys.mu.Unlock()
	a.setMembers(b.target())
	require.NoError(t, a.probe(t.Context(), b.addr, b.id))
	require.NoError(t, b.Probe(t.Context(), a.addr))
}

func TestNewKeyEndsTheConnectionsOfTheOldOne(t *testing.T) {
	t.Parallel()
	a, b := startGuarded(t, 1, "pw"), startGuarded(t, 2)
	a.setMembers(Target{ID: b.id})
	a.keys.record(b.id, b.keys.public())
	b.SetPeers([]Target{a.target()})
	linked(t, a.testNode, b.testNode)
	require.NoError(t, startGuarded(t, 2, "pw").Probe(t.Context(), a.addr))
	soon(t, "disconnected", func() bool { return len(a.Links()) == 0 })
}

func TestAddressSearchLinksOnlyMembers(t *testing.T) {
	a, other := startGuarded(t, 1, "pw"), startGuarded(t, 2, "pw").testNode
	a.SetPeers([]Target{{Addrs: []string{other.addr}, MembersOnly: true}})
	soon(t, "a second dial", func() bool { return a.Stats.Dials.Load() >= 2 })
	require.Empty(t, a.Links())
	a.setMembers(Target{ID: other.id})
	linked(t, a.testNode, other)
}

func TestPasswordRotationDisconnectsNonMembers(t *testing.T) {
	t.Parallel()
	a, b := startGuarded(t, 1, "old"), startGuarded(t, 2, "old")
	b.SetPeers([]Target{a.target()})
	linked(t, a.testNode, b.testNode)
	a.setPasswords("new")
	soon(t, "disconnected", func() bool { return len(a.Links()) == 0 })
}

func TestRestrictionsByAddress(t *testing.T) {
	for ip, want := range map[string][2]restriction{ // without and with protected mode
		"127.0.0.1":       {unrestricted, unrestricted},
		"::1":             {unrestricted, unrestricted},
		"10.0.0.1":        {unrestricted, protectedMode},
		"100.64.0.0":      {unrestricted, protectedMode},
		"100.127.255.255": {unrestricted, protectedMode},
		"100.128.0.0":     {publicAddress, protectedMode},
	} {
		addr := &net.TCPAddr{IP: net.ParseIP(ip)}
		require.Equal(t, want[0], Policy{}.restriction(addr, false), ip)
		require.Equal(t, want[0], Policy{Protected: true}.restriction(addr, true), ip)
		require.Equal(t, want[1], Policy{Protected: true}.restriction(addr, false), ip)
		require.Equal(t, passwordRequired, Policy{Required: true}.restriction(addr, false), ip)
	}
}

func FuzzKeyring(f *testing.F) {
	k, err := NewKeyring()
	require.NoError(f, err)
	k.record(nodeID(1), k.public())
	_, err = ParseKeyring(k.encodeLocked())
	require.NoError(f, err)
	f.Add(k.encodeLocked())
	f.Fuzz(func(t *testing.T, encoded []byte) {
		if k, err := ParseKeyring(encoded); err == nil {
			again, err := ParseKeyring(k.encodeLocked())
			require.NoError(t, err)
			require.Equal(t, k.members, again.members)
			require.Equal(t, k.public(), again.public())
		}
	})
}

// No fixed byte sequence gets past a node that requires a password.
func FuzzExchange(f *testing.F) {
	a := startGuarded(f, 1, "pw")
	for _, flags := range []byte{0, flagExchange, flagExchange | flagPlaintext} {
		seed := make([]byte, 1000)
		putHead(seed, byte(ForControl), AuthNone, Identity{ID: nodeID(2)})
		seed[flagsAt], seed[helloLen] = flags, 9
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		go func() { _, _ = far.Write(input); _ = far.Close() }()
		_, err := a.serverHandshake(t.Context(), near)
		require.Error(t, err)
		require.NoError(t, near.Close())
	})
}

func TestProbeOutlastsAStall(t *testing.T) {
	var stalled atomic.Bool
	prober := start(t, 1, func(o *Options) {
		o.Auth = AuthNone
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			if !stalled.Swap(true) {
				return nil, context.DeadlineExceeded
			}
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	})
	require.NoError(t, prober.Probe(t.Context(), startKeyless(t, 2).addr))
}
