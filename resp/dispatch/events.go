package dispatch

import (
	"bytes"

	"github.com/sextantdb/sextant/resp/command"
)

// keyEvent is a keyspace event that waits for the end of its command.
type keyEvent struct {
	class      command.EventClass
	event      string
	db         int
	begin, end int // of the key in worker.names
	fields     [][]byte
}

// Notify implements command.Host.
func (w *worker) Notify(c *command.Ctx, class command.EventClass, event string, key []byte) {
	if class == command.EventNew {
		c.Txn.Appeared(key)
	}
	if w.d.events.Wants() == 0 {
		return
	}
	if c.Event.Overwrote {
		c.NotifyOverwritten(key)
	}
	w.note(class, event, c.Txn.DB(), key, c.Event.Fields...)
}

func (w *worker) note(class command.EventClass, event string, db int, key []byte, fields ...[]byte) {
	wanted := w.d.events.Wants()
	if wanted&class == 0 {
		return
	}
	e := keyEvent{class: class, event: event, db: db, begin: len(w.names), end: len(w.names) + len(key)}
	if class&(command.EventHash|command.EventSet) != 0 && wanted&command.EventSubkeys != 0 {
		for _, field := range fields {
			e.fields = append(e.fields, bytes.Clone(field))
		}
	}
	w.names, w.events = append(w.names, key...), append(w.events, e)
}

// fireEvents publishes the keyspace events noted since the last time. REQUIRES: the stripes of
// the keys held, or else the events of one key could overtake each other.
func (w *worker) fireEvents() {
	if len(w.events) > 0 { // inlined into the callers
		w.broadcastEvents()
	}
}

func (w *worker) broadcastEvents() {
	for _, e := range w.events {
		key := w.names[e.begin:e.end]
		w.d.events.Keyspace(w.loop, e.class, e.event, e.db, key)
		if e.fields != nil {
			w.d.events.Fields(w.loop, e.event, e.db, key, e.fields)
		}
	}
	w.throttleEvents()
	clear(w.events)
	w.events, w.names = w.events[:0], w.names[:0]
}
