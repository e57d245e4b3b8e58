package link

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"slices"

	"github.com/sextantdb/sextant/store/feature"
)

// The key exchange implements Access. It runs between the handshake's answer and proof if both ends set flagExchange. The
// answer then carries the acceptor's node key in place of a proof.
//
//	D → A  offer    node key D 32 | restriction | key proof 32 | 8 password proofs of 32
//	A → D  verdict  restriction | admitted | key proof 32 | password proof 32
//
// All proofs derive from the X25519 secret of the two node keys and from both nonces, so an eavesdropper can neither replay
// them nor test passwords against them. The acceptor proves only a password that the dialer has proved, so connecting to
// it yields nothing to test offline either. Frames carry a MAC if either end has a restriction.
//
// Over TLS, the proofs also cover the session, so a third certificate holder cannot relay them, and frames need no MAC.

// Flags in byte 7 of hello and answer.
const (
	flagsAt = 7

	flagExchange = 1 << 0
	flagProbe    = 1 << 1 // the dialer will hang up before its proof
)

const maxOffered = 8

type proof = [proofLen]byte

type offer struct {
	Key         nodeKey
	Restriction restriction
	KeyProof    proof
	Passwords   [maxOffered]proof // unused ones are zero
}

type verdict struct {
	Restriction restriction
	Admitted    bool
	KeyProof    proof
	Password    proof // zero if none matched
}

func (v *verdict) keyProof(k keys) proof {
	return proof(k.proof(fmt.Sprintf("verdict %d %t", v.Restriction, v.Admitted)))
}

func (k keys) passwordProof(role string, password [sha256.Size]byte) proof {
	k.secret = slices.Concat(k.secret, password[:])
	return proof(k.proof(role + "'s password"))
}

func sameProof(a, b proof) bool { return hmac.Equal(a[:], b[:]) }

func (n *Net) exchangeKeys(nc net.Conn, h *hello, a *answer, o *offer, peer nodeKey) (keys, error) {
	secret, err := n.opts.Access.Keys.sharedSecret(peer)
	if err != nil {
		return keys{}, &refusal{reason: Rubbish}
	}
	var session []byte
	if tc, ok := nc.(*tls.Conn); ok && n.opts.Auth == AuthTLS {
		state := tc.ConnectionState()
		if session, err = state.ExportKeyingMaterial("EXPORTER-sextant-bus", nil, sha256.Size); err != nil {
			return keys{}, fmt.Errorf("link: bind the proofs to the TLS session: %w", err)
		}
	}
	return keys{secret: secret, transcript: slices.Concat(h[:], a[:], o.Key[:], []byte{byte(o.Restriction)}, session)}, nil
}

// forFrames returns the keys for the rest of the connection.
func (n *Net) forFrames(k keys, o *offer, v *verdict, e evidence) keys {
	if n.opts.Auth == AuthTLS || o.Restriction == unrestricted && v.Restriction == unrestricted {
		k.secret = nil
	}
	k.peer = e
	return k
}

// dialerExchange authenticates the node that sent answer a.
func (n *Net) dialerExchange(nc net.Conn, h *hello, a *answer) (keys, error) {
	policy, id := n.policy(), a.identity().ID
	o := offer{Key: n.opts.Access.Keys.public(), Restriction: n.restriction(policy, nc.RemoteAddr(), true)}
	e := evidence{dialed: true, expected: !h.expected().IsZero(), private: isPrivate(nc.RemoteAddr())}
	if a[flagsAt]&flagExchange == 0 {
		return keys{}, &refusal{reason: WrongAuth, detail: keylessDetail}
	}
	e.key = nodeKey(a.proof())
	k, err := n.exchangeKeys(nc, h, a, &o, e.key)
	if err != nil {
		return keys{}, err
	}
	o.KeyProof = proof(k.proof("offer"))
	offered := policy.Passwords[:min(len(policy.Passwords), maxOffered)]
	for i, password := range offered {
		o.Passwords[i] = k.passwordProof("dialer", password)
	}
	if err := binary.Write(nc, binary.BigEndian, &o); err != nil {
		return keys{}, fmt.Errorf("link: offer: %w", err)
	}
	var v verdict
	if err := binary.Read(nc, binary.BigEndian, &v); err != nil {
		return keys{}, fmt.Errorf("link: verdict: %w", err)
	}
	if !sameProof(v.KeyProof, v.keyProof(k)) {
		return keys{}, &refusal{reason: BadProof}
	}
	for _, password := range offered {
		e.password = e.password || sameProof(v.Password, k.passwordProof("acceptor", password))
	}
	switch {
	case !n.admit(id, o.Restriction, e): // first, so that the key is recorded when the acceptor dials back
		return keys{}, o.Restriction.refusal(false)
	case !v.Admitted:
		return keys{}, v.Restriction.refusal(true)
	}
	return n.forFrames(k, &o, &v, e), nil
}

// acceptorExchange authenticates the node that sent hello h with flagExchange.
func (n *Net) acceptorExchange(nc net.Conn, h *hello, a *answer) (keys, error) {
	var o offer
	if err := binary.Read(nc, binary.BigEndian, &o); err != nil {
		return keys{}, fmt.Errorf("link: offer: %w", err)
	}
	k, err := n.exchangeKeys(nc, h, a, &o, o.Key)
	if err != nil {
		return keys{}, err
	}
	if !sameProof(o.KeyProof, proof(k.proof("offer"))) {
		return keys{}, &refusal{reason: BadProof}
	}
	policy, e := n.policy(), evidence{key: o.Key, private: isPrivate(nc.RemoteAddr())}
	v := verdict{Restriction: n.restriction(policy, nc.RemoteAddr(), false)}
	for _, password := range policy.Passwords {
		want := k.passwordProof("dialer", password)
		if slices.ContainsFunc(o.Passwords[:], func(p proof) bool { return sameProof(p, want) }) {
			e.password, e.proved, v.Password = true, password, k.passwordProof("acceptor", password)
			break
		}
	}
	v.Admitted = n.admit(h.identity().ID, v.Restriction, e)
	v.KeyProof = v.keyProof(k)
	if err := binary.Write(nc, binary.BigEndian, &v); err != nil {
		return keys{}, fmt.Errorf("link: verdict: %w", err)
	}
	if !v.Admitted {
		return keys{}, v.Restriction.refusal(false)
	}
	return n.forFrames(k, &o, &v, e), nil
}

// keylessDetail explains the refusal of a peer that does not set flagExchange.
const keylessDetail = "the peer runs a release before 0.5.0; " + feature.UpgradeAdvice
