package node

import (
	"io"

	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

// Log is a node's log. It is safe for concurrent use.
type Log = logging.Log

// NewLog returns a log that appends to file, or writes to std if file is empty. level is a value of the
// loglevel directive. json selects JSON lines instead of the Redis format.
func NewLog(std io.Writer, file, level string, json bool) *Log {
	return logging.New(std, file, level, json)
}
