package bus

// These kinds travel only on pub/sub connections. They lie above Kinds because the cluster
// protocol never sees them.
const (
	KindSharedPart Kind = 128 + iota
	KindKeyspace
)

// SharedPart is a part of a message about the shared users, libraries and settings. The parts of a message are consecutive.
type SharedPart struct {
	_struct bool   `codec:",toarray"`
	At      uint32 // offset of Data in the message
	More    bool
	Data    []byte
}

// Keyspace carries keyspace events, and the interest in them, apart from published messages. One field is set.
type Keyspace struct {
	_struct     bool `codec:",toarray"`
	Publish     *Publish
	Interest    *Interest
	InterestAck *InterestAck
}

func (*SharedPart) Kind() Kind { return KindSharedPart }
func (*Keyspace) Kind() Kind   { return KindKeyspace }

func (*SharedPart) sealed() {}
func (*Keyspace) sealed()   {}
