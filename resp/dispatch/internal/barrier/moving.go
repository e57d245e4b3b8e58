package barrier

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/store/slot"
)

// MIGRATE holds no stripe while it sends keys. It is atomic because commands that could write to those keys wait from when the
// values are read until the keys are deleted or the attempt fails. The retry is then redirected if the key has left. Reads continue.
//
// Expiry and eviction continue too: the copy of an expired key expires on the target, and an evicted key may survive there.

type movingKey struct {
	db  int
	key string
}

// MovingKeys are the keys that MIGRATE is sending. A key that it names twice counts twice. Guarded by Barrier.mu.
type MovingKeys struct{ keys counts[movingKey] }

// Any reports whether there is a moving key.
func (m MovingKeys) Any() bool { return len(m.keys) > 0 }

// NamedBy reports whether a command in db names a moving key.
func (m MovingKeys) NamedBy(db int, cmd *command.Command, argv [][]byte) bool {
	refs, _ := cmd.KeysOf(argv, nil, false)
	for _, r := range refs {
		if m.keys[movingKey{db, string(argv[r.Index])}] > 0 {
			return true
		}
	}
	return false
}

// InSlot reports whether the slot of a moving key matches.
func (m MovingKeys) InSlot(g *slot.Groups, match func(slot.Slot) bool) bool {
	for k := range m.keys {
		if match(g.OfString(k.key)) {
			return true
		}
	}
	return false
}

// HoldKeys makes writes to keys of a database wait until LetKeysGo. REQUIRES: their stripes are held.
func (b *Barrier) HoldKeys(db int, keys [][]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, k := range keys {
		b.mu.moving.keys.add(movingKey{db, string(k)}, 1)
	}
	b.gates.Set(gate.Moving, true)
}

// LetKeysGo ends HoldKeys and retries the commands that waited. Any goroutine may call it.
func (b *Barrier) LetKeysGo(db int, keys [][]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, k := range keys {
		b.mu.moving.keys.add(movingKey{db, string(k)}, -1)
	}
	if len(b.mu.moving.keys) == 0 {
		b.gates.Set(gate.Moving, false)
	}
	b.wakeLocked(keysMoved)
}

// MovesKeyIn reports whether the slot of a moving key matches. REQUIRES: the stripes of the matching slots are held.
func (b *Barrier) MovesKeyIn(match func(slot.Slot) bool) bool {
	if b.gates.Closed()&gate.Moving == 0 {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.moving.InSlot(b.store.Groups(), match)
}
