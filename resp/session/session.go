// Package session is what one client is to the node: which database it selected, as whom it
// authenticated, which protocol it speaks, what it queued after MULTI and what it watches.
// Dispatch makes a Session per connection; handlers change it. It must not know sockets,
// the command table or the store.
//
// # Concurrency
//
// A Session is owned by the goroutine of its connection's event loop: only that goroutine
// may call methods that change it or look at the queue and the watches. What CLIENT LIST
// shows is kept in atomics, so the methods marked "any goroutine" may be called anywhere.
package session

import (
	"hash/maphash"
	"net/netip"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/acl"
)

// Flags are states of a session that are on or off.
type Flags uint32

const (
	Multi          Flags = 1 << iota // between MULTI and EXEC
	DirtyCAS                         // a watched key changed: EXEC answers nil
	DirtyExec                        // a command could not be queued: EXEC answers EXECABORT
	ReadOnly                         // READONLY: may read from this replica
	AskingOnce                       // ASKING: the next command, or the transaction that it begins, may touch an importing slot
	Monitor                          // in MONITOR mode
	Replica                          // a replica's link
	Primary                          // our link to our primary, whose commands are obeyed
	Subscribed                       // has at least one subscription
	Blocked                          // parked
	NoEvict                          // CLIENT NO-EVICT ON
	NoTouch                          // CLIENT NO-TOUCH ON
	ReplyOff                         // CLIENT REPLY OFF
	ReplySkip                        // CLIENT REPLY SKIP: skip the reply of the next command
	Internal                         // no socket: a script's or a loader's client
	Unix                             // came over the unix socket
	Closing                          // will be closed once its replies are written
	InReplay                         // commands come from the append only file
	ReplySkipping                    // the reply of the running command is skipped
	Tracking                         // CLIENT TRACKING ON
	TrackBroadcast                   // with BCAST
	TrackOptIn                       // with OPTIN
	TrackOptOut                      // with OPTOUT
	TrackNoLoop                      // with NOLOOP
	TrackBroken                      // the client it redirects to is gone
	TrackCaching                     // CLIENT CACHING was said about the next command
	Debug                            // SCRIPT DEBUG YES or SYNC: the next EVAL is debugged
	DebugSync                        // SYNC
	Redirect                         // CLIENT CAPA redirect: a standalone replica sends it to the primary
	TLS                              // came over TLS: it is told the TLS ports of others
	IPv6                             // connected over IPv6
	ImportSource                     // CLIENT IMPORT-SOURCE ON
)

// AllTracking is every state of CLIENT TRACKING.
const AllTracking = Tracking | TrackBroadcast | TrackOptIn | TrackOptOut | TrackNoLoop | TrackBroken | TrackCaching

// Session is one client. Make it with New.
type Session struct {
	// ID is unique in the life of the node. Immutable.
	ID int64
	// ReaderOf is valid for a client of the endpoint's reader port, which sees the cluster as a replica of the server at this address.
	// It is set before the first request.
	ReaderOf netip.AddrPort

	flags    atomic.Uint32
	endpoint atomic.Bool
	db       atomic.Int32
	proto    atomic.Int32
	account  atomic.Pointer[acl.Account] // nil: not authenticated
	name     atomic.Pointer[string]
	libName  atomic.Pointer[string]
	libVer   atomic.Pointer[string]
	lastCmd  atomic.Pointer[string]
	queued   atomic.Int32
	queuedB  atomic.Int64
	watching atomic.Int32
	bytes    atomic.Int64 // see Bytes
	redirect atomic.Int64
	subs     [3]atomic.Int32 // numbers of subscriptions: channels, patterns, shard channels

	// ImportStream is set by CLIENT IMPORT-STREAM, and ImportOverdraft by its option OVERDRAFT. Owner only.
	ImportStream, ImportOverdraft bool

	watchedB int64            // owner only; the watches' share of bytes
	queue    []Queued         // owner only
	queueDB  *int             // owner only; nil if no SELECT is queued
	watches  []Watch          // owner only
	watched  map[uint32]int32 // owner only; indexes watches[scannedWatches:], see findWatch

	fieldsets *[2]Fieldsets // owner only; nil until first used

	// WriteOffset is the offset of the stream behind this client's last write, for WAIT.
	// Owner only.
	WriteOffset int64
}

// Queued is one command waiting for EXEC. Argv is the queue's own copy.
type Queued struct {
	Argv [][]byte
	// Cmd is the table entry found when the command was queued. It is opaque here, because
	// the table stands above the session.
	Cmd any
}

// Watch is one watched key and the proof of what it was. Key is the session's own copy.
type Watch struct {
	DB  int
	Key []byte
	// Seen is what the store gave when the key was watched; only the store can read it.
	Seen any
}

// New returns the session of a connection that begins as user (nil: must authenticate).
func New(id int64, user *acl.Account, f Flags) *Session {
	s := new(Session)
	s.Init(id, user, f)
	return s
}

// Init is New for a Session that is part of something larger.
func (s *Session) Init(id int64, user *acl.Account, f Flags) {
	s.ID = id
	s.proto.Store(2)
	s.account.Store(user)
	s.flags.Store(uint32(f))
}

// Has reports whether all of f are on. Any goroutine.
func (s *Session) Has(f Flags) bool { return Flags(s.flags.Load())&f == f }

// Any reports whether one of f is on. Any goroutine.
func (s *Session) Any(f Flags) bool { return Flags(s.flags.Load())&f != 0 }

// Set switches f on. TrackBroken may be set by any goroutine.
func (s *Session) Set(f Flags) {
	if !s.Has(f) {
		s.flags.Or(uint32(f))
	}
}

// Clear switches f off.
func (s *Session) Clear(f Flags) {
	if s.Any(f) {
		s.flags.And(^uint32(f))
	}
}

// Endpoint reports whether the session belongs to a client of the cluster endpoint, or acts for one. Such a client sees the
// cluster as a standalone primary. Any goroutine.
func (s *Session) Endpoint() bool { return s.endpoint.Load() }

// SetEndpoint sets what Endpoint reports.
func (s *Session) SetEndpoint(on bool) {
	if s.endpoint.Load() != on {
		s.endpoint.Store(on)
	}
}

// DB is the selected database. Any goroutine.
func (s *Session) DB() int { return int(s.db.Load()) }

// Select changes the database.
func (s *Session) Select(db int) { s.db.Store(int32(db)) }

// Proto is 2 or 3. Any goroutine.
func (s *Session) Proto() int { return int(s.proto.Load()) }

// SetProto changes the protocol that replies are written in.
func (s *Session) SetProto(p int) { s.proto.Store(int32(p)) }

// Account is whom the client authenticated as; nil before AUTH. Any goroutine.
func (s *Session) Account() *acl.Account { return s.account.Load() }

// User is what the account may do now; nil before AUTH, and once the account was deleted. Any goroutine.
func (s *Session) User() *acl.User {
	if a := s.account.Load(); a != nil {
		return a.User()
	}
	return nil
}

// SetAccount records a successful (or, with nil, revoked) authentication.
func (s *Session) SetAccount(a *acl.Account) { s.account.Store(a) }

// Name is CLIENT SETNAME's. Any goroutine.
func (s *Session) Name() string { return deref(&s.name) }

// SetName sets the client's name.
func (s *Session) SetName(n string) { s.setText(&s.name, n) }

// Lib is the client library's name and version, from CLIENT SETINFO. Any goroutine.
func (s *Session) Lib() (name, version string) { return deref(&s.libName), deref(&s.libVer) }

// SetLibName and SetLibVersion record CLIENT SETINFO.
func (s *Session) SetLibName(n string)    { s.setText(&s.libName, n) }
func (s *Session) SetLibVersion(v string) { s.setText(&s.libVer, v) }

func (s *Session) setText(field *atomic.Pointer[string], text string) {
	s.bytes.Add(int64(len(text) - len(deref(field))))
	field.Store(&text)
}

// LastCommand is the lower-case full name of the last command. Any goroutine.
func (s *Session) LastCommand() string { return deref(&s.lastCmd) }

// SetLastCommand records the command about to run; name must stay unchanged for ever (it is
// the table's).
func (s *Session) SetLastCommand(name *string) {
	if s.lastCmd.Load() != name {
		s.lastCmd.Store(name)
	}
}

func deref(p *atomic.Pointer[string]) string {
	if v := p.Load(); v != nil {
		return *v
	}
	return ""
}

// Enqueue copies argv behind the commands queued since MULTI.
func (s *Session) Enqueue(cmd any, argv [][]byte) {
	total := 0
	for _, a := range argv {
		total += len(a)
	}
	buf := make([]byte, 0, total)
	own := make([][]byte, len(argv))
	for i, a := range argv {
		buf = append(buf, a...)
		own[i] = buf[len(buf)-len(a) : len(buf) : len(buf)]
	}
	s.queue = append(s.queue, Queued{Argv: own, Cmd: cmd})
	s.queued.Store(int32(len(s.queue)))
	size := int64(total + 24*len(argv))
	s.queuedB.Add(size)
	s.bytes.Add(size + queuedBytes)
}

// Queue is what was queued since MULTI, in order.
func (s *Session) Queue() []Queued { return s.queue }

// NextDB is the database of the next request: the selected one, or inside MULTI the one given to QueueSelect.
func (s *Session) NextDB() int {
	if s.queueDB != nil {
		return *s.queueDB
	}
	return s.DB()
}

// QueueSelect records a SELECT inside MULTI.
func (s *Session) QueueSelect(db int) { s.queueDB = new(db) }

// QueueLen and QueueBytes tell the size of the queue. Any goroutine.
func (s *Session) QueueLen() int     { return int(s.queued.Load()) }
func (s *Session) QueueBytes() int64 { return s.queuedB.Load() }

// EndMulti forgets the queue and leaves MULTI.
func (s *Session) EndMulti() {
	s.bytes.Add(-s.queuedB.Swap(0) - queuedBytes*int64(len(s.queue)))
	s.queue, s.queueDB = nil, nil
	s.queued.Store(0)
	s.Clear(Multi | DirtyCAS | DirtyExec)
}

// SetRedirect says which client gets this one's invalidations; 0 is this one.
func (s *Session) SetRedirect(id int64) { s.redirect.Store(id) }

// Redirect is what SetRedirect said. Any goroutine.
func (s *Session) Redirect() int64 { return s.redirect.Load() }

// SetSubscriptions records how many subscriptions there are, and whether the client is Subscribed.
// It reports whether that has changed.
func (s *Session) SetSubscriptions(channels, patterns, shardChannels int) bool {
	for i, n := range [...]int{channels, patterns, shardChannels} {
		s.bytes.Add(SubscriptionBytes * int64(int32(n)-s.subs[i].Swap(int32(n))))
	}
	some := channels+patterns+shardChannels > 0
	if some == s.Has(Subscribed) {
		return false
	}
	if some {
		s.Set(Subscribed)
	} else {
		s.Clear(Subscribed)
	}
	return true
}

// Subscriptions are the numbers that SetSubscriptions recorded last. Any goroutine.
func (s *Session) Subscriptions() (channels, patterns, shardChannels int) {
	return int(s.subs[0].Load()), int(s.subs[1].Load()), int(s.subs[2].Load())
}

// What a queued command and a watched key cost besides their words. A watched key has two copies: in
// watches and in the store.
const (
	queuedBytes = 56
	watchBytes  = 160
)

// SubscriptionBytes is the part of a subscription that counts towards its client. The channel registry counts the rest.
const SubscriptionBytes = 48

// Bytes is the memory of what the session keeps: its names, queue, watches, fieldsets and subscriptions. Any goroutine.
func (s *Session) Bytes() int64 { return s.bytes.Load() }

// Watches are the keys watched now.
func (s *Session) Watches() []Watch { return s.watches }

// Watching is their number. Any goroutine.
func (s *Session) Watching() int { return int(s.watching.Load()) }

// scannedWatches is the number of watches that are searched linearly, which spares typical transactions a map.
const scannedWatches = 16

var watchSeed = maphash.MakeSeed()

// findWatch returns the key of s.watched that a watch has or would get. After a collision, that is the next free number.
func (s *Session) findWatch(db int, key []byte) (hash uint32, found bool) {
	for hash = uint32(maphash.Bytes(watchSeed, key) + maphash.Comparable(watchSeed, db)); ; hash++ {
		i, taken := s.watched[hash]
		if !taken || s.watches[i].DB == db && string(s.watches[i].Key) == string(key) {
			return hash, taken
		}
	}
}

// IsWatching reports whether the session watches key in database db.
func (s *Session) IsWatching(db int, key []byte) bool {
	for _, w := range s.watches[:min(len(s.watches), scannedWatches)] {
		if w.DB == db && string(w.Key) == string(key) {
			return true
		}
	}
	if s.watched == nil {
		return false
	}
	_, found := s.findWatch(db, key)
	return found
}

func watchSize(key []byte) int64 { return int64(watchBytes + 2*len(key)) }

// WatchGrowth is the memory that watching keys of database db adds.
func (s *Session) WatchGrowth(db int, keys [][]byte) (n int64) {
	for _, key := range keys {
		if !s.IsWatching(db, key) {
			n += watchSize(key)
		}
	}
	return n
}

// AddWatch remembers a watched key.
func (s *Session) AddWatch(w Watch) {
	if len(s.watches) == scannedWatches {
		s.watched = map[uint32]int32{}
	}
	if s.watched != nil {
		hash, _ := s.findWatch(w.DB, w.Key)
		s.watched[hash] = int32(len(s.watches))
	}
	s.watches = append(s.watches, w)
	size := watchSize(w.Key)
	s.watchedB += size
	s.bytes.Add(size)
	s.watching.Store(int32(len(s.watches)))
}

// DropWatches forgets them. The caller has given Seen back to the store.
func (s *Session) DropWatches() {
	s.watches, s.watched = nil, nil
	s.watching.Store(0)
	s.bytes.Add(-s.watchedB)
	s.watchedB = 0
}
