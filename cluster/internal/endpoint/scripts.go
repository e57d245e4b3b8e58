package endpoint

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // EVALSHA names scripts by SHA-1
	"encoding/hex"
	"sync"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch"
)

// A client that has sent a script once expects EVALSHA to find it, on any shard and after a failover. The entry node therefore
// remembers the scripts that pass through it, and loads one over a link before its first EVALSHA there.

// Bounds of the remembered scripts. Beyond them, EVALSHA may answer NOSCRIPT, as it may on a standalone server.
const (
	maxScripts     = 1024
	maxScriptBytes = 8 << 20
)

type scriptID [sha1.Size]byte

// script is immutable, except for used.
type script struct {
	id      scriptID
	body    []byte
	flushes uint64 // before it was added
	used    bool   // EVALSHA has named it since the last eviction; guarded by scriptCache.mu
}

type scriptCache struct {
	mu      sync.Mutex
	byID    map[scriptID]*script
	bytes   int
	flushes uint64
}

// observe learns from a command that the client may run, and returns the script that the command needs, or nil.
func (s *scriptCache) observe(cmd *command.Command, argv [][]byte) *script {
	switch cmd.Dist.Script {
	case dist.ByText:
		s.add(argv[1])
	case dist.LoadsScript:
		s.add(argv[2])
	case dist.FlushesScripts:
		s.flush()
	case dist.ByDigest:
		return s.find(argv[1])
	}
	return nil
}

// FlushScripts forgets the scripts, because SCRIPT FLUSH has run on this node. Any goroutine.
func (e *Endpoint) FlushScripts() { e.scripts.flush() }

func (s *scriptCache) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byID, s.bytes, s.flushes = nil, 0, s.flushes+1
}

func (s *scriptCache) find(name []byte) *script {
	var id scriptID
	if len(name) != hex.EncodedLen(len(id)) {
		return nil
	}
	if _, err := hex.Decode(id[:], name); err != nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.byID[id]
	if found != nil {
		found.used = true
	}
	return found
}

func (s *scriptCache) add(body []byte) {
	if len(body) > maxScriptBytes/4 {
		return
	}
	id := scriptID(sha1.Sum(body)) //nolint:gosec // as above
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID[id] != nil {
		return
	}
	for len(s.byID) >= maxScripts || s.bytes+len(body) > maxScriptBytes {
		for _, old := range s.byID {
			if !old.used {
				delete(s.byID, old.id)
				s.bytes -= len(old.body)
			}
			old.used = false
		}
	}
	if s.byID == nil {
		s.byID = map[scriptID]*script{}
	}
	s.byID[id] = &script{id: id, body: bytes.Clone(body), flushes: s.flushes}
	s.bytes += len(body)
}

// needed appends the script that a command needs, if any.
func (s *scriptCache) needed(scripts []*script, cmd *command.Command, argv [][]byte) []*script {
	if cmd.Dist.Script != 0 {
		if found := s.observe(cmd, argv); found != nil {
			return append(scripts, found)
		}
	}
	return scripts
}

// load sends the scripts that the link has not carried since the last flush.
func (k *link) load(scripts []*script) {
	for _, s := range scripts {
		if flushes, loaded := k.scripts[s.id]; loaded && flushes == s.flushes {
			continue
		}
		if k.scripts == nil || len(k.scripts) >= maxScripts {
			k.scripts = map[scriptID]uint64{}
		}
		k.scripts[s.id] = s.flushes
		k.write(dispatch.AppendLinkScript(nil, s.body))
	}
}
