package host

import (
	"crypto/rand"
	"encoding/binary"
	"errors"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

// Env is the part of the process that any component may use. It is immutable.
type Env struct {
	Config *config.Config
	Log    *logging.Log
	Spawn  func(func())    // starts a goroutine that Node.Stop waits for
	Quit   <-chan struct{} // closed when the node stops
}

// ErrShutdownAborted is the result of a shutdown that a client has aborted.
var ErrShutdownAborted = errors.New("Shutdown manually aborted.")

// RandomUint64 returns an unpredictable seed.
func RandomUint64() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return binary.LittleEndian.Uint64(b[:])
}
