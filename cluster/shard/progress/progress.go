// Package progress decides what a replica is: absent, syncing, catching up or current, and how far it has applied and synced the
// stream. It has no lock, clock or I/O. The primary keeps a State for each connection, and the replica keeps a Link. The primary
// tells the replica when it is current, so both ends report the same Phase.
// An Intake lets a replica acknowledge what it has only received. The package does not choose the in-sync set, which needs a quorum.
package progress

// Phase is how close a replica is to its primary. A connection only moves to later phases, and ends in Absent.
type Phase uint8

// The phases.
const (
	Absent     Phase = iota // not connected
	Syncing                 // awaits, receives or loads a snapshot
	CatchingUp              // has a whole copy, and applies a stream that may be of any age
	Current                 // has every write from before it began to catch up, and has come within Slack of the end
)

// Stage is what a primary sends on a connection.
type Stage uint8

// The stages.
const (
	AwaitsSnapshot   Stage = iota // nothing, until a snapshot begins
	Snapshotting                  // the snapshot while it is made, unless it goes to a file first
	SendingFile                   // that file
	SideChannelSent               // nothing more: the side channel of a dual-channel sync has sent its snapshot
	StreamBesideLoad              // the stream, which the replica keeps until it has loaded the side channel's snapshot
	StreamOnly                    // the stream
)

// String returns the word for INFO.
func (s Stage) String() string {
	return [...]string{"wait_bgsave", "wait_bgsave", "send_bulk", "rdb_transmitted", "bg_transfer", "online"}[s]
}

const (
	// Slack is the unsent stream with which a replica becomes current. A larger backlog raises it.
	Slack = 1 << 20
	// lagGraceMs is how long a current replica may exceed its lag limit, as it does after one large write.
	lagGraceMs = 5000
	// minResumeBytes is a missed stream that is always worth resuming, because a full sync also has fixed costs.
	minResumeBytes = 64 << 20
)

// State is a primary's knowledge of one replica. Only its methods change it. Times are milliseconds of a monotonic clock.
type State struct {
	Phase    Phase
	Stage    Stage
	Applied  int64 // the acknowledged offset
	Durable  int64 // the offset that the replica's files would bring back
	Received int64 // the offset that the replica has read, if it reports that
	Promised int64 // the highest Intake.Promised that it has reported
	HeardAt  int64
	Diverged bool // according to the last acknowledgement

	acked   bool
	target  int64 // the end of the stream when CatchingUp began
	closeAt int64 // when the replica was last seen within its lag limit, or not current
}

// Connect returns the state of a new connection.
func Connect(now int64) State { return State{Phase: Syncing, HeardAt: now, closeAt: now} }

// Disconnect ends the connection. The offsets remain.
func (s *State) Disconnect() { s.Phase = Absent }

// BeginSnapshot records the cut of the replica's snapshot.
func (s *State) BeginSnapshot() { s.Stage = Snapshotting }

// SendFile records that the snapshot's file is complete.
func (s *State) SendFile() { s.Stage = SendingFile }

// SideChannelDone records that a side channel has sent its snapshot.
func (s *State) SideChannelDone() { s.Stage = SideChannelSent }

// JoinSideChannel records that the connection streams while another one carries the snapshot.
func (s *State) JoinSideChannel() { s.Stage = StreamBesideLoad }

// Transferred records that the replica needs only the stream from now on.
func (s *State) Transferred(now int64) { s.Stage, s.HeardAt = StreamOnly, now }

// Fed reports whether the replica is sent the stream.
func (s *State) Fed() bool { return s.Stage >= StreamBesideLoad }

// Online reports whether the replica has been sent all that precedes the stream.
func (s *State) Online() bool { return s.Stage == StreamOnly }

// Shown returns the stage for INFO. Tools take online to mean that the sync is over, so a replica that is far behind is not.
func (s *State) Shown(unsent, backlog int64) Stage {
	if s.Phase == CatchingUp && unsent > max(backlog, Slack) {
		return SendingFile
	}
	return s.Stage
}

// LagSeconds returns for how long an online replica has been silent.
func (s *State) LagSeconds(now int64) int64 {
	if !s.Online() {
		return 0
	}
	return max(now-s.HeardAt, 0) / 1000
}

// Heard records a sign of life.
func (s *State) Heard(now int64) { s.HeardAt = now }

// Ack records an acknowledgement.
func (s *State) Ack(applied, durable int64, diverged bool, now int64) {
	s.Applied, s.Durable, s.Diverged, s.HeardAt = max(s.Applied, applied), max(s.Durable, durable), diverged, now
	s.acked = true
}

// Receipt records how far the replica has read the stream, and how much of that it has promised to apply.
func (s *State) Receipt(received, promised int64) {
	s.Received, s.Promised = max(s.Received, received), max(s.Promised, promised)
}

// Loaded records that the replica has a whole copy, from a full sync or from an earlier connection. The stream ends at end.
func (s *State) Loaded(end int64) {
	if s.Phase == Syncing {
		s.Phase, s.target = CatchingUp, end
	}
}

// Sent records that the stream was sent up to sent, and reports whether the replica is current. Acknowledgements cannot decide
// that: on a busy link they always trail by more than Slack.
func (s *State) Sent(sent, end, backlog int64) (current bool) {
	if s.Phase == CatchingUp && sent >= s.target && end-sent <= max(Slack, backlog) {
		s.Phase = Current
	}
	return s.Phase == Current
}

// FellBehind samples the unsent bytes, and reports whether a current replica has exceeded limit for too long. The primary must
// then disconnect it, because a message in the stream would reach the replica only after the lag.
func (s *State) FellBehind(unsent, limit, now int64) bool {
	if s.Phase != Current || !s.acked || limit == 0 || unsent <= limit { // Redis acknowledges nothing while it loads a file
		s.closeAt = now
	}
	return now-s.closeAt > lagGraceMs
}

// Has reports whether the replica is connected and has all data up to offset.
func (s *State) Has(offset int64) bool { return s.Phase >= CatchingUp && s.Applied >= offset }

// Good reports whether the replica counts for min-replicas-to-write, which needs a sign of life at since or later.
func (s *State) Good(since int64) bool {
	return s.Phase == Current && !s.Diverged && s.HeardAt >= since
}

// FullSyncIsCheaper compares the stream that an absent replica has missed with the data, which a full sync both encodes and loads.
func FullSyncIsCheaper(missedBytes, dataBytes int64) bool {
	return missedBytes > max(minResumeBytes, 2*dataBytes)
}
