package blocking

import (
	"slices"

	"github.com/sextantdb/sextant/store"
)

// listener reports the writes to a key of this node to a blocking command across shards. It consumes no data.
type listener struct{ changed func() }

// Listen calls changed whenever a write leaves one of keys in existence, until stop is called. changed runs under the key's stripe
// and must not block. Neither Listen nor stop may be called on an event loop.
func (b *Index) Listen(db int, keys [][]byte, changed func()) (stop func()) {
	me, groups := &listener{changed}, b.store.Groups() // stop must visit the same stripes
	edit := func(noting int, change func([]*listener) []*listener) {
		var t store.Txn
		for _, key := range keys {
			sl, id := groups.Of(key), waitKey{db, string(key)}
			t.Begin(b.store, 0, sl)
			l := b.of(sl)
			if l.listeners == nil {
				l.listeners = map[waitKey][]*listener{}
			}
			l.listeners[id] = change(l.listeners[id])
			if len(l.listeners[id]) == 0 {
				delete(l.listeners, id)
			}
			b.store.NoteTouched(noting)
			t.End()
		}
	}
	edit(1, func(all []*listener) []*listener { return append(all, me) })
	return func() {
		edit(-1, func(all []*listener) []*listener {
			return slices.DeleteFunc(all, func(l *listener) bool { return l == me })
		})
	}
}

// notifyListeners reports a changed key. REQUIRES: its stripe is held, and the unit has ended.
func (w *Waker) notifyListeners(l *stripeWaiters, db int, key []byte) {
	all := l.listeners[waitKey{db, string(key)}]
	if len(all) == 0 {
		return
	}
	if _, exists := w.peek(readyKey{id: waitKey{db, string(key)}}); exists {
		for _, each := range all {
			each.changed()
		}
	}
}
