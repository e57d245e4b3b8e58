package link

import (
	"crypto/ecdh"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/bus"
)

const (
	nodeKeyLen    = 32
	keyringHeader = "sextant-bus-keys-1"
)

// nodeKey is an X25519 public key.
type nodeKey [nodeKeyLen]byte

// keyless stands for a node without a key. No node can prove it, because it is a low-order point.
var keyless nodeKey

// keyRecord is what a node knows about a member. The zero value means nothing.
type keyRecord struct {
	pinned nodeKey // the last key it proved, or keyless
	legacy bool    // it last answered without a key; that is unauthenticated, so it leaves pinned in place
}

// with returns the record after the member has shown key.
func (r keyRecord) with(key nodeKey) keyRecord {
	if key == keyless {
		return keyRecord{pinned: r.pinned, legacy: true}
	}
	return keyRecord{pinned: key}
}

// Keyring holds this node's private key and the public keys of the other members. Any goroutine may use it.
type Keyring struct {
	private *ecdh.PrivateKey // immutable

	mu      sync.Mutex // guards the fields below
	members map[bus.NodeID]keyRecord
	dirty   bool // changed since it was saved
}

// NewKeyring returns a keyring with a new private key.
func NewKeyring() (*Keyring, error) {
	private, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate node key: %w", err)
	}
	return &Keyring{private: private, members: map[bus.NodeID]keyRecord{}, dirty: true}, nil
}

// ParseKeyring decodes the text given to Access.Save: a line with keyringHeader and the private key, then a line with the
// id and public key of each member, in hex. A member that has rolled back has a second line, with a key of zeros.
func ParseKeyring(encoded []byte) (*Keyring, error) {
	words := strings.Fields(string(encoded))
	var secret nodeKey
	if len(words) < 2 || len(words)%2 != 0 || words[0] != keyringHeader || !decodeHex(secret[:], words[1]) {
		return nil, errors.New("not a complete " + keyringHeader + " file")
	}
	private, err := ecdh.X25519().NewPrivateKey(secret[:])
	if err != nil {
		return nil, fmt.Errorf("private key: %w", err)
	}
	k := &Keyring{private: private, members: map[bus.NodeID]keyRecord{}}
	for i := 2; i < len(words); i += 2 {
		var id bus.NodeID
		var key nodeKey
		if !decodeHex(id[:], words[i]) || !decodeHex(key[:], words[i+1]) {
			return nil, fmt.Errorf("line %d is not a node id and a key", i/2+1)
		}
		k.members[id] = k.members[id].with(key)
	}
	return k, nil
}

func decodeHex(dst []byte, text string) bool {
	b, err := hex.DecodeString(text)
	copy(dst, b)
	return err == nil && len(b) == len(dst)
}

func (k *Keyring) encodeLocked() []byte {
	b := fmt.Appendf(nil, "%s %x\n", keyringHeader, k.private.Bytes())
	for _, id := range slices.SortedFunc(maps.Keys(k.members), bus.NodeID.Compare) {
		r := k.members[id]
		if r.pinned != keyless {
			b = fmt.Appendf(b, "%s %x\n", id, r.pinned)
		}
		if r.legacy {
			b = fmt.Appendf(b, "%s %x\n", id, keyless)
		}
	}
	return b
}

// flush saves the keyring if it has changed. Calls must not overlap.
func (k *Keyring) flush(save func([]byte) error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.dirty {
		return
	}
	encoded := k.encodeLocked()
	k.dirty = false
	k.mu.Unlock() // a slow disk must not delay handshakes
	err := save(encoded)
	k.mu.Lock()
	k.dirty = k.dirty || err != nil
}

// Keyless returns the number of members that are admitted without a key because their release has none; see Access.
func (k *Keyring) Keyless() (n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.members {
		if r.legacy {
			n++
		}
	}
	return n
}

func (k *Keyring) public() nodeKey { return nodeKey(k.private.PublicKey().Bytes()) }

func (k *Keyring) sharedSecret(peer nodeKey) ([]byte, error) {
	public, err := ecdh.X25519().NewPublicKey(peer[:])
	if err != nil {
		return nil, err
	}
	return k.private.ECDH(public)
}

func (k *Keyring) lookup(id bus.NodeID) keyRecord {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.members[id]
}

func (k *Keyring) record(id bus.NodeID, key nodeKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r := k.members[id].with(key); r != k.members[id] {
		k.members[id], k.dirty = r, true
	}
}

// retain drops the records of nodes that are not in members.
func (k *Keyring) retain(members map[bus.NodeID]bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := len(k.members)
	maps.DeleteFunc(k.members, func(id bus.NodeID, _ keyRecord) bool { return !members[id] })
	k.dirty = k.dirty || len(k.members) != before
}
