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
//	D → A  offer       node key D 32 | restriction | key proof 32 | 8 hash proofs of 32 | 8 plaintext proofs of 32
//	A → D  verdict     restriction | admitted | key proof 32 | plaintext or hash proof 32
//	D → A  disclosure  the encrypted password; see disclosure.go
//	A → D  verdict
//
// ACL files and backups hold the hashes of passwords, so only a password's plaintext admits a dialer. If both ends have it, both
// prove it. If the acceptor has only the hash, its first verdict is a refusal with a hash proof, and the dialer may disclose the
// password. Because that gives the password to a holder of its hash, only a dialer discloses it, and only to a member or as a
// Policy.Newcomer. Releases before 0.12.0 do not set flagPlaintext, and have only hash proofs and one verdict.
//
// All proofs derive from the X25519 secret of the two node keys and from both nonces, so an eavesdropper can neither replay
// them nor test passwords against them. The acceptor proves only a password that the dialer has proved, so connecting to
// it yields nothing to test offline either. Frames carry a MAC if either end has a restriction.
//
// Over TLS, the proofs also cover the session, so a third certificate holder cannot relay them, and frames need no MAC.

// Flags in byte 7 of hello and answer.
const (
	flagsAt = 7

	flagExchange  = 1 << 0
	flagProbe     = 1 << 1 // the dialer will hang up before its proof
	flagPlaintext = 1 << 2 // in the answer: the offer has plaintext proofs, and a disclosure may follow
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

func (k keys) plaintextProof(role string, password string) proof {
	k.secret = slices.Concat(k.secret, []byte(password))
	return proof(k.proof(role + "'s plaintext"))
}

func hasProof(proofs [maxOffered]proof, want proof) bool {
	return slices.ContainsFunc(proofs[:], func(p proof) bool { return sameProof(p, want) })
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
	var plaintexts [maxOffered]proof
	for i, password := range offered {
		o.Passwords[i] = k.passwordProof("dialer", password.Hash)
		if password.Text != "" {
			plaintexts[i] = k.plaintextProof("dialer", password.Text)
		}
	}
	message, _ := binary.Append(nil, binary.BigEndian, &o) // its size is fixed
	if a[flagsAt]&flagPlaintext != 0 {
		message, _ = binary.Append(message, binary.BigEndian, &plaintexts)
	}
	if _, err := nc.Write(message); err != nil {
		return keys{}, fmt.Errorf("link: offer: %w", err)
	}
	v, err := readVerdict(nc, k)
	if err != nil {
		return keys{}, err
	}
	hashed := slices.IndexFunc(offered, func(p Password) bool { return sameProof(v.Password, k.passwordProof("acceptor", p.Hash)) })
	hashProved := hashed >= 0
	plaintextProved := slices.ContainsFunc(offered, func(p Password) bool {
		return p.Text != "" && sameProof(v.Password, k.plaintextProof("acceptor", p.Text))
	})
	e.password = plaintextProved || hashProved && (policy.Newcomer || n.hasTLSSecret())
	trusted := policy.Newcomer || n.isMember(id, e) // before admit, which may record the key
	// This comes before the acceptor's verdict, so that the key is recorded when the acceptor dials back.
	if !n.admit(id, o.Restriction, e) {
		return keys{}, o.Restriction.refusalAfter(a, hashProved, false)
	}
	if !v.Admitted && hashProved && trusted && offered[hashed].Text != "" && a[flagsAt]&flagPlaintext != 0 {
		if err := k.disclose(nc, offered[hashed]); err != nil {
			return keys{}, err
		}
		if v, err = readVerdict(nc, k); err != nil {
			return keys{}, err
		}
	}
	if !v.Admitted {
		return keys{}, v.Restriction.refusalAfter(a, hashProved, true)
	}
	return n.forFrames(k, &o, &v, e), nil
}

func readVerdict(nc net.Conn, k keys) (v verdict, _ error) {
	if err := binary.Read(nc, binary.BigEndian, &v); err != nil {
		return v, fmt.Errorf("link: verdict: %w", err)
	}
	if !sameProof(v.KeyProof, v.keyProof(k)) {
		return v, &refusal{reason: BadProof}
	}
	return v, nil
}

// commonPassword returns the password that the dialer has proved best, and whether both ends have its plaintext. Among hashes, the
// dialer's order decides, because it offers those first that it can disclose.
func (k keys) commonPassword(own []Password, hashes, plaintexts [maxOffered]proof) (common *Password, plaintext bool) {
	best := maxOffered
	for i, p := range own {
		if p.Text != "" && hasProof(plaintexts, k.plaintextProof("dialer", p.Text)) {
			return &own[i], true
		}
		want := k.passwordProof("dialer", p.Hash)
		if at := slices.IndexFunc(hashes[:best], func(p proof) bool { return sameProof(p, want) }); at >= 0 {
			common, best = &own[i], at
		}
	}
	return common, false
}

// acceptorExchange authenticates the node that sent hello h with flagExchange.
func (n *Net) acceptorExchange(nc net.Conn, h *hello, a *answer) (keys, error) {
	var o offer
	if err := binary.Read(nc, binary.BigEndian, &o); err != nil {
		return keys{}, fmt.Errorf("link: offer: %w", err)
	}
	var plaintexts [maxOffered]proof
	if a[flagsAt]&flagPlaintext != 0 {
		if err := binary.Read(nc, binary.BigEndian, &plaintexts); err != nil {
			return keys{}, fmt.Errorf("link: offer: %w", err)
		}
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
	common, plaintext := k.commonPassword(policy.Passwords, o.Passwords, plaintexts)
	switch {
	case plaintext:
		e.password, e.proved, v.Password = true, common.Hash, k.plaintextProof("acceptor", common.Text)
	case common != nil:
		e.password, e.proved, v.Password = n.hasTLSSecret(), common.Hash, k.passwordProof("acceptor", common.Hash)
	}
	decide := func() error {
		v.Admitted = n.admit(h.identity().ID, v.Restriction, e)
		v.KeyProof = v.keyProof(k)
		return binary.Write(nc, binary.BigEndian, &v)
	}
	err = decide()
	if err == nil && !v.Admitted && common != nil && a[flagsAt]&flagPlaintext != 0 {
		e.password = k.disclosed(nc, common.Hash)
		if e.password {
			err = decide()
		}
	}
	switch {
	case err != nil:
		return keys{}, fmt.Errorf("link: verdict: %w", err)
	case !v.Admitted:
		return keys{}, v.Restriction.refusalAfter(a, common != nil, false)
	}
	return n.forFrames(k, &o, &v, e), nil
}

// keylessDetail explains the refusal of a peer that does not set flagExchange.
const keylessDetail = "the peer runs a release before 0.5.0; " + feature.UpgradeAdvice
