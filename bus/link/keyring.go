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

// Keyring holds this node's private key and the public keys of the other members. Any goroutine may use it.
type Keyring struct {
	private *ecdh.PrivateKey // immutable

	mu      sync.Mutex             // guards the fields below
	members map[bus.NodeID]nodeKey // the last key that each has proved
	dirty   bool                   // changed since it was saved
}

// NewKeyring returns a keyring with a new private key.
func NewKeyring() (*Keyring, error) {
	private, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate node key: %w", err)
	}
	return &Keyring{private: private, members: map[bus.NodeID]nodeKey{}, dirty: true}, nil
}

// ParseKeyring decodes the text given to Access.Save: a line with keyringHeader and the private key, then a line with the
// id and public key of each member, in hex. Releases before 0.12.0 wrote a key of zeros for a member that had none.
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
	k := &Keyring{private: private, members: map[bus.NodeID]nodeKey{}}
	for i := 2; i < len(words); i += 2 {
		var id bus.NodeID
		var key nodeKey
		if !decodeHex(id[:], words[i]) || !decodeHex(key[:], words[i+1]) {
			return nil, fmt.Errorf("line %d is not a node id and a key", i/2+1)
		}
		if key != (nodeKey{}) {
			k.members[id] = key
		}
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
		b = fmt.Appendf(b, "%s %x\n", id, k.members[id])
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

func (k *Keyring) public() nodeKey { return nodeKey(k.private.PublicKey().Bytes()) }

func (k *Keyring) sharedSecret(peer nodeKey) ([]byte, error) {
	public, err := ecdh.X25519().NewPublicKey(peer[:])
	if err != nil {
		return nil, err
	}
	return k.private.ECDH(public)
}

func (k *Keyring) lookup(id bus.NodeID) (key nodeKey, known bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	key, known = k.members[id]
	return key, known
}

func (k *Keyring) record(id bus.NodeID, key nodeKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.members[id] != key {
		k.members[id], k.dirty = key, true
	}
}

// retain drops the records of nodes that are not in members.
func (k *Keyring) retain(members map[bus.NodeID]bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := len(k.members)
	maps.DeleteFunc(k.members, func(id bus.NodeID, _ nodeKey) bool { return !members[id] })
	k.dirty = k.dirty || len(k.members) != before
}
