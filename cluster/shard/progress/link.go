package progress

// Step is how far a replica's connection to its primary has come.
type Step uint8

// The steps.
const (
	Disconnected Step = iota // waiting to connect
	Connecting
	Greeting     // in the handshake, or waiting for the answer to PSYNC
	Transferring // receiving or loading a snapshot
	Streaming
)

// String returns the word for ROLE.
func (s Step) String() string {
	return [...]string{"connect", "connecting", "handshake", "sync", "connected"}[s]
}

// Load is what clients have of the data while a snapshot is loaded.
type Load uint8

// The kinds of load.
const (
	NoLoad       Load = iota
	LoadBeside        // they read the old data
	LoadBlocking      // they are refused
)

// Link is a replica's knowledge of its link to one primary, across reconnections. Only its methods change it. The zero value has
// never connected. Times are nonzero milliseconds of a monotonic clock.
type Link struct {
	Step Step
	Load Load
	// DataAsOf is the time up to which a replica that is not current has its primary's writes. It is 0 while the replica is current,
	// and if it has applied no stream yet.
	DataAsOf int64

	reached Phase // by the last stream; Absent before the first
	hasCopy bool
}

// Successor returns the state of the link that replaces this one. Only the age of the data carries over.
func (l Link) Successor(now int64) Link {
	l.Disconnect(now)
	return Link{Step: Connecting, DataAsOf: l.DataAsOf}
}

// Connect begins an attempt.
func (l *Link) Connect() { l.Step = Connecting }

// Greet records that the connection is open.
func (l *Link) Greet() { l.Step = Greeting }

// Transfer records the start of a snapshot.
func (l *Link) Transfer() { l.Step = Transferring }

// BeginLoad records that the snapshot is being loaded, with or without clients reading the old data.
func (l *Link) BeginLoad(beside bool) {
	l.Load = LoadBlocking
	if beside {
		l.Load = LoadBeside
	}
}

// DropCopy records that the old data is deleted to make room for the snapshot.
func (l *Link) DropCopy() { l.hasCopy = false }

// EndLoad records the end of a load, successful or not.
func (l *Link) EndLoad() { l.Load = NoLoad }

// SnapshotLoaded shortens the downtime to the age of a snapshot. A replica that was never up keeps reporting none: after a long
// first sync, Sentinel would otherwise reject it, and prefer a replica that has no data.
func (l *Link) SnapshotLoaded(takenAt int64) {
	if l.DataAsOf != 0 {
		l.HasWritesUpTo(takenAt)
	}
}

// BeginRounds records that the coming stream may be of any age, until CaughtUp.
func (l *Link) BeginRounds() { l.reached = CatchingUp }

// Stream records that the replica has a whole copy and applies the stream. BeginRounds or CaughtUp precedes it.
func (l *Link) Stream() { l.Step, l.hasCopy = Streaming, true }

// HasWritesUpTo records that the replica has applied all that its primary had at a time.
func (l *Link) HasWritesUpTo(at int64) { l.DataAsOf = max(l.DataAsOf, at) }

// CaughtUp makes the replica current.
func (l *Link) CaughtUp() { l.reached, l.DataAsOf = Current, 0 }

// Disconnect ends an attempt.
func (l *Link) Disconnect(now int64) {
	if l.Phase() == Current {
		l.HasWritesUpTo(now)
	}
	l.Step = Disconnected
}

// Phase returns what the replica is to its primary.
func (l Link) Phase() Phase {
	switch {
	case l.Step < Transferring:
		return Absent
	case l.Step == Transferring:
		return Syncing
	case l.Behind():
		return CatchingUp
	}
	return Current
}

// Behind reports whether the last stream, which may have ended, has not made the replica current.
func (l Link) Behind() bool { return l.reached == CatchingUp }

// HasCopy reports whether the replica holds a whole copy of this primary's data.
func (l Link) HasCopy() bool { return l.hasCopy }

// Shown returns the step for INFO and ROLE. Tools promote a replica whose link is up, so catching up is a part of the sync.
func (l Link) Shown() Step {
	if l.Phase() == CatchingUp {
		return Transferring
	}
	return l.Step
}

// DownSeconds returns master_link_down_since_seconds, the age by which Sentinel judges a replica, or -1 if it was never up.
func (l Link) DownSeconds(now int64) int64 {
	if l.DataAsOf == 0 {
		return -1
	}
	return (now - l.DataAsOf) / 1000
}
