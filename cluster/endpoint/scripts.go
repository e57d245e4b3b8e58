package endpoint

import (
	"cmp"
	"crypto/sha1" //nolint:gosec // EVALSHA names scripts by SHA-1
	"encoding/hex"
	"maps"
	"slices"
	"sync"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/forwarding"
)

// A client that has sent a script once expects EVALSHA to find it, on any shard and after a failover. The entry node therefore
// remembers the scripts that pass through it, and loads one over a link before its first EVALSHA there. An owner that has evicted the
// script since then declines the request with forwarding.LinkNoScript, and the next attempt carries its scripts.

// Bounds of each scriptSet. Beyond them, EVALSHA may answer NOSCRIPT, as it may on a standalone server.
const (
	maxScripts        = 1024
	maxScriptBytes    = 8 << 20
	maxOneScriptBytes = maxScriptBytes / 4
)

type scriptID [sha1.Size]byte

// script is immutable, except for lastUse.
type script struct {
	id      scriptID
	body    string
	pinned  bool   // a client has sent it with SCRIPT LOAD, so the owners must not evict it
	serial  uint64 // changes when the links must carry the script again
	lastUse uint64 // see scriptCache.uses; guarded by scriptCache.mu
}

// scriptCache has a set for each way to send a script, so that scripts generated for EVAL do not displace those of SCRIPT LOAD.
type scriptCache struct {
	local func(digest []byte) (body string, cached bool) // Deps.Script; immutable

	mu                sync.Mutex // guards the rest
	pinned, evictable scriptSet
	serial            uint64
	uses              uint64 // counts the calls that have sent or named a script
}

type scriptSet struct {
	byID  map[scriptID]*script
	bytes int
}

// put adds a script, or replaces the entry for the same text.
func (s *scriptSet) put(added *script) {
	if s.byID[added.id] != nil {
		s.byID[added.id] = added
		return
	}
	for len(s.byID) >= maxScripts || s.bytes+len(added.body) > maxScriptBytes {
		s.evictOldest()
	}
	if s.byID == nil {
		s.byID = map[scriptID]*script{}
	}
	s.byID[added.id] = added
	s.bytes += len(added.body)
}

// evictOldest removes the quarter of the scripts that have been unused for the longest time.
func (s *scriptSet) evictOldest() {
	byAge := slices.SortedFunc(maps.Values(s.byID), func(a, b *script) int { return cmp.Compare(a.lastUse, b.lastUse) })
	for _, old := range byAge[:(len(byAge)+3)/4] {
		delete(s.byID, old.id)
		s.bytes -= len(old.body)
	}
}

// observe learns from a command that the client may run, and returns the script that the command needs, or nil.
func (s *scriptCache) observe(cmd *command.Command, argv [][]byte) *script {
	switch cmd.Dist.Script {
	case dist.ByText:
		s.add(argv[1], false)
	case dist.LoadsScript:
		s.add(argv[2], true)
	case dist.FlushesScripts:
		s.flush()
	case dist.ByDigest:
		return s.find(argv[1])
	}
	return nil
}

// FlushScripts forgets the scripts, because SCRIPT FLUSH has run on this node. Any goroutine.
func (e *Endpoint) FlushScripts() { e.scripts.flush() }

// CachedScript implements dispatch.Endpoint.Script.
func (e *Endpoint) CachedScript(digest []byte) (body string, cached bool) {
	return e.deps.Script(digest)
}

// awaitScript reports whether the current request may proceed. If its script may yet be copied to this node, the request is passed again
// later, because the owner may have just started too.
func (c *conn) awaitScript(digest []byte) bool {
	l := c.loop
	if !l.e.deps.CopyingScripts() || l.e.scripts.find(digest) != nil {
		return true
	}
	if c.awaitQueue() {
		l.awaitingScripts = append(l.awaitingScripts, c)
		c.postpone(-1, true)
		c.setOwed(true)
	}
	return false
}

// ScriptsCopied resumes the clients that wait while Deps.CopyingScripts is true. Any goroutine.
func (e *Endpoint) ScriptsCopied() {
	for _, l := range e.loops {
		l.events.Post(func() {
			for _, c := range l.awaitingScripts {
				c.retryRequest()
			}
			l.awaitingScripts = nil
		})
	}
}

func (s *scriptCache) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pinned, s.evictable = scriptSet{}, scriptSet{}
}

// find also consults the node's own cache, which has the scripts that clients have loaded through other entry nodes. The owners usually
// have those too, so their serial number is 0, which every link counts as carried.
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
	found := cmp.Or(s.pinned.byID[id], s.evictable.byID[id])
	if found == nil {
		body, cached := s.local(name) // under mu, so that a concurrent SCRIPT FLUSH also removes this entry
		if !cached || len(body) > maxOneScriptBytes {
			return nil
		}
		found = &script{id: id, body: body}
		s.evictable.put(found)
	}
	s.uses++
	found.lastUse = s.uses
	return found
}

// add remembers a script. Each EVAL gives it a new serial number, because the client may have sent it after an owner had evicted it.
func (s *scriptCache) add(body []byte, pinned bool) {
	if len(body) > maxOneScriptBytes {
		return
	}
	id := scriptID(sha1.Sum(body)) //nolint:gosec // as above
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pinned.byID[id] != nil {
		return
	}
	s.serial++
	s.uses++
	added := &script{id: id, pinned: pinned, serial: s.serial, lastUse: s.uses}
	if old := s.evictable.byID[id]; old != nil {
		added.body = old.body
	} else {
		added.body = string(body)
	}
	if pinned {
		s.pinned.put(added)
	} else {
		s.evictable.put(added)
	}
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

// mayLackScripts reports whether the request relies on scripts that its link has carried earlier. A handler's request never does,
// because not every handler can repeat it.
func (r *request) mayLackScripts() bool {
	return len(r.scripts) > 0 && r.call == nil && !r.carriesScripts
}

// mayOmit reports whether the request can do without a script that its link has carried. No owner evicts a pinned script.
func (r *request) mayOmit(s *script) bool {
	if s.pinned {
		return !r.carriesScripts
	}
	return r.mayLackScripts()
}

// load sends the scripts that a request needs. It may change the link's context, but does not end its batch.
func (k *link) load(r *request) {
	for i, s := range r.scripts {
		carried := k.scripts[s.id] >= s.serial
		if carried && r.mayOmit(s) || slices.Contains(r.scripts[:i], s) {
			continue
		}
		if k.scripts == nil || len(k.scripts) >= 2*maxScripts {
			k.scripts = map[scriptID]uint64{}
		}
		k.scripts[s.id] = s.serial
		if !s.pinned {
			k.writeContext(&forwarding.LinkContext{Flags: forwarding.LinkAsNode | forwarding.LinkChained, Addr: forwarding.LinkEvictable})
		}
		k.write(forwarding.AppendLinkScript(nil, []byte(s.body)))
	}
}
