package generic

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// isWriteBack recognizes the internal form "RESTORE key expire-at payload EVENTS (class event count field...)...". A first event of
// class 0 is not published: "bless" or "unbless" there sets the key's flag.
func isWriteBack(c *command.Ctx) bool {
	return len(c.Argv) > 4 && string(c.Argv[4]) == "EVENTS" && c.Sess.Has(session.Internal) && !c.InScript
}

// writeBack stores a key that a cross-shard transaction has changed on a copy, and publishes the events of the commands that changed
// it. An empty payload deletes the key. Replicas get a plain RESTORE or DEL.
func (f family) writeBack(c *command.Ctx) {
	key, payload, events := c.Argv[1], c.Argv[3], c.Argv[5:]
	at, ok := c.Int(2)
	if !ok {
		return
	}
	if _, existed := c.Write(key); len(payload) > 0 && (at <= 0 || !c.ExpiresAtOnce(at)) {
		parser := new(rdb.PayloadParser)
		defer parser.Release()
		d := f.decode(parser, c.Txn.Store(), payload, nil)
		if d.err != nil || at < 0 {
			c.Fail(resp.ErrBadDataFormat)
			return
		}
		if at == 0 {
			at = store.NoExpire
		}
		c.Txn.SetValue(key, (*value.Value)(d.value), at)
		c.Txn.Appeared(key)
		c.PropagateAs(c.Argv[0], key, c.Argv[2], d.payload, []byte("REPLACE"), wordAbsTTL)
		if len(events) >= 3 && string(events[0]) == "0" {
			blessRestored(c, key, string(events[1]) == "bless")
		}
	} else if existed {
		c.Txn.Delete(key)
		propagateDeletion(c, key, f.LazyServerDel())
	} else {
		c.DontPropagate()
	}
	replayEvents(c, key, events)
	c.Out.OK()
}

func replayEvents(c *command.Ctx, key []byte, words [][]byte) {
	for len(words) >= 3 {
		class, _ := value.ParseInt(words[0])
		count, _ := value.ParseInt(words[2])
		event, fields := string(words[1]), words[3:3+min(max(count, 0), int64(len(words)-3))]
		switch class := command.EventClass(class); {
		case class == 0:
		case class == command.EventOverwritten: // only the owner knows whether the type has changed
			c.NotifyOverwritten(key)
		case len(fields) > 0:
			c.NotifyElements(class, event, key, fields...)
		default:
			c.Notify(class, event, key)
		}
		words = words[3+len(fields):]
	}
}
