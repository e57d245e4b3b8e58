package link

import (
	"crypto/sha256"
	"net"
	"net/netip"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// Access restricts a bus without AuthHMAC as the node's client port is restricted.
//
// A node joins by proving a password. From then on the members recognize it by its node key, so that changing passwords
// cannot split the cluster. A node that has no key on record for a member takes the one it finds by dialing the member's
// address. Release 0.1.0 has no keys; a member found to run it is recorded as keyless until it shows one.
//
// With AuthTLS, the certificate replaces the rules about addresses, but no password. Options.Secret, if set, is the only password,
// and members must prove it too. Releases before 0.5.0 have no keys over TLS, so they are the keyless ones there.
//
// The functions are called on any goroutine.
type Access struct {
	Policy func() Policy
	// Members lists the other nodes of the cluster.
	Members func() []Target
	Keys    *Keyring
	// Save stores the encoded keyring durably. It is retried after an error.
	Save func(encoded []byte) error
}

// Policy says which peers must authenticate.
type Policy struct {
	// Required applies to all peers, Protected only to those that connect from a non-loopback address.
	Required, Protected bool
	// Passwords are the SHA-256 hashes of the passwords that admit a peer. A dialer offers the first maxOffered.
	Passwords [][sha256.Size]byte
}

// restriction is the reason why a peer must authenticate. The values are part of the handshake.
type restriction uint8

const (
	unrestricted restriction = iota
	passwordRequired
	protectedMode
	publicAddress
	secretRequired // only over TLS
)

// policy returns the Access policy, adjusted for TLS.
func (n *Net) policy() Policy {
	p := n.opts.Access.Policy()
	if n.hasTLSSecret() {
		p.Passwords = [][sha256.Size]byte{sha256.Sum256(n.opts.Secret)}
	}
	return p
}

func (n *Net) hasTLSSecret() bool { return n.opts.Auth == AuthTLS && len(n.opts.Secret) > 0 }

// restriction returns the reason why the peer at remote must authenticate under p.
func (n *Net) restriction(p Policy, remote net.Addr, dialed bool) restriction {
	switch {
	case p.Required && n.hasTLSSecret():
		return secretRequired
	case !p.Required && n.opts.Auth == AuthTLS:
		return unrestricted
	}
	return p.restriction(remote, dialed)
}

func (p Policy) restriction(remote net.Addr, dialed bool) restriction {
	tcp, isTCP := remote.(*net.TCPAddr)
	switch {
	case p.Required:
		return passwordRequired
	case p.Protected && !dialed && isTCP && !tcp.IP.IsLoopback():
		return protectedMode
	case !isPrivate(remote):
		return publicAddress
	}
	return unrestricted
}

func (r restriction) refusal(theirs bool) *refusal {
	switch r {
	case protectedMode:
		return &refusal{reason: PublicAddress, theirs: theirs,
			detail: "protected mode admits loopback peers only; set a password or cluster-bus-secret on all nodes, or protected-mode no"}
	case secretRequired:
		return &refusal{reason: BadProof, theirs: theirs, detail: "wrong secret; give all nodes the same cluster-bus-secret"}
	case publicAddress:
		return &refusal{reason: PublicAddress, theirs: theirs,
			detail: "a public address needs authentication; set a password or cluster-bus-secret on all nodes"}
	}
	return &refusal{reason: BadProof, theirs: theirs,
		detail: "the nodes have no password in common; give them the same requirepass, masterauth or cluster-bus-secret"}
}

// evidence is what a handshake and the keyring say about a peer.
type evidence struct {
	key      nodeKey           // the key it proved, or keyless
	password bool              // it proved a password
	proved   [sha256.Size]byte // which one, on an accepted connection
	dialed   bool              // this node chose the address: a member's, or one given to CLUSTER MEET
	expected bool              // this node dialed it by node id
	private  bool              // its address is loopback or private

	member    bool
	recorded  keyRecord // zero unless it is a member
	upgrading bool      // some member is recorded as keyless
	alone     bool      // this node has no other members
	certified bool      // it showed a trusted certificate
	strict    bool      // a key cannot replace the password, which is the secret
}

// authenticates reports whether the evidence admits a peer that is under a restriction, and may be recorded.
func (e evidence) authenticates() bool {
	pinned := e.recorded.pinned != keyless
	switch {
	case e.key == keyless && e.certified:
		// Once all members have keys, not even CLUSTER MEET admits a keyless node. A new node may join a cluster of them.
		return e.recorded.legacy || e.dialed && (e.member && !pinned || e.upgrading || e.alone)
	case e.key == keyless:
		// A member may roll back only while another keyless member leaves the bus open anyway.
		return e.private && (e.recorded.legacy || e.dialed && (!pinned || e.upgrading))
	case e.strict:
		return e.password
	}
	return e.password || e.key == e.recorded.pinned || e.member && !pinned && (e.expected || e.dialed && e.trustedOrigin())
}

func (e evidence) trustedOrigin() bool { return e.private || e.certified }

// provisional reports whether a peer with an unverified key is admitted because it would be admitted without one. That lets
// a member that was upgraded at a new address announce the address, where a probe then verifies the key.
func (e evidence) provisional() bool {
	return !e.strict && e.trustedOrigin() && e.recorded == keyRecord{legacy: true}
}

// admit completes e from the keyring, decides, and records the key of an admitted member.
func (n *Net) admit(id bus.NodeID, r restriction, e evidence) bool {
	access := n.opts.Access
	var member Target
	members := access.Members()
	for _, m := range members {
		if m.ID == id {
			member, e.member, e.recorded = m, true, access.Keys.lookup(id)
		}
	}
	e.upgrading, e.alone = access.Keys.Keyless() > 0, len(members) == 0
	e.certified, e.strict = n.opts.Auth == AuthTLS, r == secretRequired
	admitted := r == unrestricted || e.authenticates()
	switch {
	case e.member && admitted:
		access.Keys.record(id, e.key)
	case e.member && !e.dialed:
		n.requestProbe(member)
	}
	return admitted || e.provisional()
}

// wants reports whether the peer that answered a dial may serve the target.
func (n *Net) wants(t Target, peer bus.NodeID) bool {
	return !t.MembersOnly || n.opts.Access == nil || slices.ContainsFunc(n.opts.Access.Members(), func(m Target) bool { return m.ID == peer })
}

// sharedAddressSpace (RFC 6598) is not routed on the internet. Pod networks and VPNs use it.
var sharedAddressSpace = netip.MustParsePrefix("100.64.0.0/10")

// isPrivate reports whether an address cannot be reached from the internet. Connections without IP addresses are local.
func isPrivate(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return true
	}
	ip := tcp.AddrPort().Addr().Unmap()
	return ip.IsLoopback() || ip.IsPrivate() || ip.IsLinkLocalUnicast() || sharedAddressSpace.Contains(ip)
}
