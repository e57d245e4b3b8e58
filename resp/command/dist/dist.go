// Package dist defines the fields of a table entry that say how a cluster distributes a command. The endpoint, the planner of
// cross-shard transactions, slot migration, the console and the manual read these fields instead of command names. The package
// depends on no other of ours and implements none of the strategies that it names.
package dist

// Spec describes one command. The zero value suits a command with exactly one key.
type Spec struct {
	Place  Place // required for a command without keys
	Merge  Merge // for a Place with several nodes
	Split  Split // required for a command with several keys
	Script Script
	Hook   Hook
	Traits Traits
	// ReportsIf gives the trait Reports to some calls of a command. argv has a valid arity.
	ReportsIf func(argv [][]byte) bool
}

// Has reports whether the command has any of the traits.
func (s *Spec) Has(t Traits) bool { return s.Traits&t != 0 }

// TraitsOf returns the traits of one call.
func (s *Spec) TraitsOf(argv [][]byte) Traits {
	if s.ReportsIf != nil && s.ReportsIf(argv) {
		return s.Traits | Reports
	}
	return s.Traits
}

// Place says where the endpoint runs a command.
type Place uint8

const (
	Owner           Place = iota + 1 // the owner of its keys, or of slot 0 if the call has none
	Entry                            // the node that the client is connected to
	Transaction                      // the entry node's transaction state; see Hook
	AnyShard                         // one primary, because all have the same answer
	OnlyShard                        // the primary, if the cluster has a single shard
	AllSlots                         // all primaries, covering each slot once even while slots move
	Primaries                        // all primaries concurrently
	PrimariesInTurn                  // one primary after another, up to the first error
	WrittenShards                    // the primaries that the client has written to
	AllNodes                         // all nodes that are not marked as failed
	PresentNodes                     // AllNodes, without waiting for a silent replica
	SharedState                      // the users, libraries and settings that the voters store
	NodePort                         // refused, because it concerns one node
	ClusterPort                      // refused as a standalone server refuses it
	EntryNodes                       // all nodes with an endpoint
)

// Merge says how the replies of several nodes become one.
type Merge uint8

const (
	Same          Merge = iota // all must succeed, and any reply will do
	AnySuccess                 // a reply that is not an error, if there is one
	Sum                        // of integers
	Min                        // of integers
	MinEach                    // of arrays of integers, by position
	SumByName                  // of arrays of names and counts
	Union                      // of arrays of strings
	Random                     // one reply that is not null
	Newest                     // log entries, by time
	Cursor                     // one page of one shard, with a cursor for the whole cluster
	Info                       // the entry node's text, with the keyspace section of all shards
	PatternCount               // the number of distinct subscribed patterns
	RunningScript              // the reply of a node that runs a script, if there is one
	ClientLines                // the lines of CLIENT LIST
	ClientsKilled              // the count of CLIENT KILL, which may include the caller
)

// Split says how a call runs if its keys are in several slots.
type Split uint8

const (
	Refuse Split = iota + 1 // it gets CROSSSLOT
	Copy                    // it runs on copies of its keys on the entry node, which writes back the changed ones

	// One call for each key.

	ConcatByKey    // "key... [arg...]", with an array as the reply
	SumByKey       // "key...", with a count as the reply
	SetByKey       // "(key value)...", which cannot fail
	SetWithOptions // "numkeys (key value)... [option...]"; NX and XX check all keys first
	ReadStreams    // "... STREAMS key... id..."

	// A check of all keys, followed by writes to single keys.

	SetIfAbsent  // "(key value)..."
	SetPaths     // "(key path value)..."
	ReadGroup    // ReadStreams for a consumer group
	PopFirst     // "key... timeout" or "[timeout] numkeys key... [arg...]"
	MoveElement  // "source destination [from to] [timeout]"
	MoveElements // "source destination from to [timeout] [option...]"
	MoveMember   // "source destination member"

	// The same for sorted sets.
	MoveScored        // "source destination (end [timeout] | BYSCORE min max) [COUNT count]"
	MoveScoredMembers // "source destination [condition] MEMBERS count member..."

	// One call for each item.
	ConcatByItem // "(key time value)...", with an array as the reply, in which items fail separately
)

// Script says how a command's first argument refers to a script, or that it changes the script cache.
type Script uint8

const (
	ByText Script = iota + 1
	ByDigest
	ByFunction
	LoadsScript
	FlushesScripts
)

// Hook names the change that a command makes to the state that the endpoint keeps for a connection.
type Hook uint8

const (
	Multi Hook = iota + 1
	Exec
	Discard
	Watch
	Unwatch
	Reset
	Tracking
	ShardSubscribe
)

// Traits are independent properties of a command.
type Traits uint16

const (
	// Reports marks a command that changes nothing, although it lacks the read-only flag.
	Reports Traits = 1 << iota
	// Text marks a reply that consists of lines for people to read.
	Text
	// Session marks a command that needs a connection that outlives it.
	Session
	// Local marks a command that concerns the entry node's connections, so a forwarded transaction cannot contain it.
	Local
	// Portable marks a command that uses no data, and that any shard can run as part of a cross-shard transaction.
	Portable
	// Repeatable marks a command that may be retried like a read.
	Repeatable
	// Sharded marks a command that concerns the data or scripts of all shards, so a forwarded transaction can contain it only
	// while there is one shard. AllSlots, OnlyShard and WrittenShards imply it.
	Sharded
	// Relaxable marks a command that cluster-cross-shard-split runs without atomicity.
	Relaxable
	// ReplacesFirstKey marks a command that does not read its first key, although the key spec says so.
	ReplacesFirstKey
	// OtherKeys marks a write that may use keys by pattern or in another database.
	OtherKeys
	// Batchable marks a write that group commit may combine with those of other clients. A shard checks its memory once for a batch
	// and builds all replies together, so the size of the request must bound both the added data and the reply. The command may wake
	// blocked clients only by adding to a list or a sorted set.
	Batchable
	// ExpiresAt marks a command whose second argument is the Unix time at which its key expires.
	ExpiresAt
	// ProcessCursor marks a read whose cursor only the same process can continue, so the reader port sends it to the primary.
	ProcessCursor
)
