package repl

import (
	"github.com/sextantdb/sextant/resp"
)

var (
	pingBytes   = resp.AppendCommandStrings(nil, "PING")
	getackBytes = resp.AppendCommandStrings(nil, "REPLCONF", "GETACK", "*")
)

// barrier appends a no-op for replicas to acknowledge to a new primary, and returns its total.
// REQUIRES: all stripes.
func (e *env) barrier() int64 {
	e.Stream.EnableBacklog("")
	e.Stream.AppendControl(pingBytes)
	return e.Stream.Need()
}
