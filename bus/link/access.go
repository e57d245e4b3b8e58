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
// A node joins by proving a password; its hash is not enough. From then on the members recognize it by its node key, so that changing passwords
// cannot split the cluster. A node that has no key on record for a member takes the one it finds by dialing the member's
// address.
//
// With AuthTLS, the certificate replaces the rules about addresses, but no password. Options.Secret, if set, is the only password,
// and members must prove it too.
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
	// Passwords admit a peer. A dialer offers the first maxOffered, so those with a Text must come first.
	Passwords []Password
	// Newcomer is true if the node has no other members and no slots. It then trusts a node that it dials, and that proves only a hash.
	Newcomer bool
}

// Password is a password that admits a peer.
type Password struct {
	Hash [sha256.Size]byte
	Text string // empty if this node has only the hash: it can then admit a peer, but cannot join
}

// NewPassword returns a password with which a node can join.
func NewPassword(text string) Password { return Password{sha256.Sum256([]byte(text)), text} }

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
		p.Passwords = []Password{{Hash: sha256.Sum256(n.opts.Secret)}} // no file holds this hash, so it counts as the secret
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

// refusalAfter is refusal for an exchange in which the nodes may have proved a password's hash to each other. a is the answer in
// its handshake.
func (r restriction) refusalAfter(a *answer, hashProved, theirs bool) *refusal {
	switch {
	case !hashProved:
		return r.refusal(theirs)
	case a[flagsAt]&flagPlaintext == 0:
		return &refusal{reason: BadProof, theirs: theirs,
			detail: "the peer runs 0.11.0 or earlier, which proves only a password's hash; upgrade it, or let it join through a member that runs 0.11.0"}
	}
	return &refusal{reason: BadProof, theirs: theirs,
		detail: "a password's hash is not enough to join; the new node needs masterauth or cluster-bus-secret"}
}

// evidence is what a handshake says about a peer.
type evidence struct {
	key      nodeKey           // the key it proved
	password bool              // it proved a password, or a hash where that is enough
	proved   [sha256.Size]byte // which one, on an accepted connection
	dialed   bool              // this node chose the address: a member's, or one given to CLUSTER MEET
	expected bool              // this node dialed it by node id
	private  bool              // its address is loopback or private
}

// identifies reports whether e shows that the peer is the member id. If there is no key on record, this node must have dialed it.
func (n *Net) identifies(id bus.NodeID, e evidence) bool {
	if key, known := n.opts.Access.Keys.lookup(id); known {
		return e.key == key
	}
	trustedOrigin := e.private || n.opts.Auth == AuthTLS
	return e.expected || e.dialed && trustedOrigin
}

// isMember reports whether the peer that has shown e is the member id.
func (n *Net) isMember(id bus.NodeID, e evidence) bool {
	return slices.ContainsFunc(n.opts.Access.Members(), func(m Target) bool { return m.ID == id }) && n.identifies(id, e)
}

// admit decides about a peer under the restriction r, and records the key of an admitted member. A key cannot replace the secret.
func (n *Net) admit(id bus.NodeID, r restriction, e evidence) bool {
	access := n.opts.Access
	members := access.Members()
	i := slices.IndexFunc(members, func(m Target) bool { return m.ID == id })
	isMember := i >= 0
	admitted := r == unrestricted || e.password || isMember && r != secretRequired && n.identifies(id, e)
	switch {
	case isMember && admitted:
		access.Keys.record(id, e.key)
	case isMember && !e.dialed:
		n.requestProbe(members[i])
	}
	return admitted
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
