package bus

// These kinds travel only on pub/sub connections.
const (
	KindTicket Kind = 130 + iota
	KindCensus
	KindReceipt
)

// Ticket announces one login to the receiver's client port, or answers that announcement.
type Ticket struct {
	_struct  bool   `codec:",toarray"`
	Hash     []byte // SHA-256 of the password that the login will present
	Open     bool   // the sender's default user needs no password
	Reply    bool
	Accepted bool
}

// Census updates the sender's subscriber counts, or acknowledges the update Seq. Counts hold only for their connection.
type Census struct {
	_struct bool `codec:",toarray"`
	Seq     uint64
	Reply   bool
	Reset   bool // drop the earlier counts
	Counts  []SubscriberCount
	// Omit and Drop are sets of topics. Omit has those whose counts are incomplete after an update, or in a reply those that
	// are not needed. An update first deletes the counts of Drop.
	Omit, Drop uint64
}

// SubscriberCount is the number of subscribers of a pattern, or of the channel with a hash.
type SubscriberCount struct {
	_struct bool   `codec:",toarray"`
	Channel uint64 // 0 for a pattern
	Pattern []byte
	Count   uint32
	Topic   uint8
}

// Receipt follows the published messages for a node and says how many frames they had, or confirms that the node has handled them.
type Receipt struct {
	_struct bool `codec:",toarray"`
	Reply   bool
	Sent    uint64 // since the sender started, including dropped frames
	// Confirmed is the Sent of the last reply, and AgeMs the age of the last frame. A reply leaves both 0.
	Confirmed uint64
	AgeMs     int64
	// Series is random, and changes when the sender starts to count from 0. A reply leaves it 0.
	Series uint64
}

func (*Receipt) Kind() Kind { return KindReceipt }
func (*Ticket) Kind() Kind  { return KindTicket }
func (*Census) Kind() Kind  { return KindCensus }

func (*Receipt) sealed() {}
func (*Ticket) sealed()  {}
func (*Census) sealed()  {}
