package node

import (
	"bytes"
	"fmt"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
)

var _ dispatch.Broadcaster = (*events)(nil)

// Fields publishes a hash or set event on Redis 8.8's subkey channels.
func (e *events) Fields(from any, event string, db int, key []byte, fields [][]byte) {
	classes := e.cfg.Now().NotifyKeyspaceEvents
	var list []byte
	for _, field := range fields {
		list = fmt.Appendf(list, ",%d:%s", len(field), field)
	}
	list = list[1:]
	if classes&command.EventSubkeyspace != 0 {
		e.publish(from, key, fmt.Appendf(nil, "__subkeyspace@%d__:%s", db, key), fmt.Appendf(nil, "%s|%s", event, list))
	}
	if classes&command.EventSubkeyevent != 0 {
		e.publish(from, key, fmt.Appendf(nil, "__subkeyevent@%d__:%s", db, event), fmt.Appendf(nil, "%d:%s|%s", len(key), key, list))
	}
	// A newline in the key would make the channel name ambiguous.
	if classes&command.EventSubkeyspaceItem != 0 && bytes.IndexByte(key, '\n') < 0 {
		for _, field := range fields {
			e.publish(from, key, fmt.Appendf(nil, "__subkeyspaceitem@%d__:%s\n%s", db, key, field), []byte(event))
		}
	}
	if classes&command.EventSubkeyspaceEvent != 0 {
		e.publish(from, key, fmt.Appendf(nil, "__subkeyspaceevent@%d__:%s|%s", db, event, key), list)
	}
}
