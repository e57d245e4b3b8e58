package commit

import (
	"math"
	"time"
)

// Requirement is the in-sync set that the cluster state machine has chosen, without this node.
type Requirement struct {
	Token      uint64   // not 0
	Members    []Member // at most 64
	Sure       int      // how many members count towards the minimum number of copies
	AckTimeout time.Duration
}

func (r Requirement) slowAfter() time.Duration { return r.AckTimeout / 4 }

// Report describes the members of a Requirement, with one bit for each.
type Report struct {
	Token  uint64
	Caught uint64 // has every committed write, and all that this term inherited
	Late   uint64 // has delayed a commit for AckTimeout; in strict mode, see delayingReplies
	Slow   uint64 // has delayed a commit for a quarter of AckTimeout
}

// inSyncSet tracks the replicas that may be elected next. In strict mode every reply waits for them.
type inSyncSet struct {
	required Requirement
	exposed  int64  // offset that a new member needs even if it exceeds acked: inherited, committed alone, or committed in async mode
	reported Report // the last result of State.Report
	marker   int64  // see SetMarker

	// The other fields apply to strict mode only.
	minCopies  int
	holding    bool  // replies wait for the set; true from Lead or Hold until EndHold
	least      int64 // see State.Least
	acked      int64 // offset that all members have acknowledged in this term, or -1
	replicated int64 // acked as a total
	wasAlone   bool  // alone at the last Advance

	delays delays
	window window

	shortages uint64 // how often the set has fallen below minCopies
	shortage  uint64 // the number of the current shortage, or 0
	excused   bool
}

type sample struct {
	at     time.Duration
	offset int64
}

// begin starts a term as a strict primary.
func (z *inSyncSet) begin() {
	z.holding, z.acked, z.replicated = true, -1, NoWait
	z.delays, z.window, z.shortage = delays{}, window{}, 0
	z.countCopies()
}

func (z *inSyncSet) countCopies() {
	if z.required.Sure+1 >= z.minCopies {
		z.shortage = 0
	} else if z.shortage == 0 {
		z.shortages++
		z.shortage, z.excused = z.shortages, false
	}
}

func (z *inSyncSet) mayCommit() bool {
	return z.required.Token != 0 && (z.shortage == 0 || z.excused)
}

func (z *inSyncSet) alone() bool { return z.mayCommit() && len(z.required.Members) == 0 }

// Require replaces the in-sync set.
func (s *State) Require(r Requirement) {
	s.set.required = r
	s.set.countCopies()
}

// SetMinCopies sets cluster-strict-min-in-sync.
func (s *State) SetMinCopies(n int) {
	s.set.minCopies = n
	s.set.countCopies()
}

// Holding reports whether replies are subject to the in-sync set.
func (s *State) Holding() bool { return s.set.holding }

// Hold switches an async primary to strict mode. As after Lead, no data is served until the in-sync set has acknowledged the barrier.
// lastWrite is as in Floor. The caller must exclude writers.
func (s *State) Hold(lastWrite int64, barrier func() int64) {
	if s.set.holding {
		return
	}
	s.floor = floor{max(lastWrite, 0), lastWrite} // clients were told of these writes
	s.set.begin()
	s.set.least = barrier()
}

// EndHold stops holding replies for the in-sync set, so the next Advance releases them. After a demotion, the caller must first
// replace them with errors.
func (s *State) EndHold() {
	if z := &s.set; z.holding {
		// A new member still needs every write that strict mode has committed.
		z.holding, z.least, z.acked, z.exposed = false, NoWait, 0, s.journal.Offset()
	}
}

// Alone reports whether this node commits without any replica.
func (s *State) Alone() bool { return s.set.alone() }

// Shortage returns a nonzero id while a strict primary has fewer copies than its minimum. Nothing commits during a
// shortage until it is excused.
func (s *State) Shortage() (id uint64, excused bool) {
	if s.following || !s.set.holding {
		return 0, false
	}
	return s.set.shortage, s.set.excused
}

// Excuse lets reads proceed during the given shortage. The caller must first refuse new writes and replace the
// held replies with errors.
func (s *State) Excuse(id uint64) {
	if s.set.shortage == id {
		s.set.excused = true
	}
}

// Lag returns how many bytes the slowest member of a strict primary has not acknowledged, and the number of members.
func (s *State) Lag() (bytes int64, members int) {
	if s.following || !s.set.holding {
		return 0, 0
	}
	return s.journal.Offset() - max(s.set.acked, 0), len(s.set.required.Members)
}

// Report describes the in-sync set at time now of a monotonic clock. Call it several times per AckTimeout.
func (s *State) Report(now time.Duration) Report {
	z := &s.set
	r := Report{Token: z.required.Token, Caught: s.caught()}
	if z.holding {
		r.Slow, r.Late = s.delayingReplies(now)
		s.resizeWindow(now)
	} else {
		r.Slow, r.Late = s.delayingWaits(now)
	}
	z.reported = r
	if !z.holding {
		r.Caught &^= r.Late // or a member that was removed could join again while the same wait is pending
	}
	return r
}

// advanceSet commits what all members have acknowledged. It returns Ready.Report.
func (s *State) advanceSet() (report bool) {
	z := &s.set
	if z.holding && z.wasAlone && !z.alone() {
		z.exposed = max(z.exposed, s.journal.Offset())
	}
	z.wasAlone = z.alone()
	report = z.reported.Token != z.required.Token
	if s.following || z.holding && !z.mayCommit() {
		return report
	}
	// A write for the AOF alone raises the total at an unchanged offset.
	if all := s.ackedByAll(); z.holding && all >= max(z.acked, 0) {
		z.acked, z.replicated = all, s.journal.TotalAt(all)
	}
	return report || z.reported.Caught != s.caught()
}

func (s *State) caught() uint64 { return s.membersAt(max(s.set.exposed, s.set.acked)) }

// membersAt returns a bit for each member that has acknowledged offset.
func (s *State) membersAt(offset int64) (bits uint64) {
	for i, m := range s.set.required.Members {
		if s.ackedBy(m) >= offset {
			bits |= 1 << i
		}
	}
	return bits
}

// membersBehind is the complement of membersAt.
func (s *State) membersBehind(offset int64) uint64 {
	return ^s.membersAt(offset) & (1<<len(s.set.required.Members) - 1)
}

// ackedByAll returns the offset that every member has acknowledged on an open connection, or -1.
func (s *State) ackedByAll() int64 {
	all := s.journal.Offset()
	for _, m := range s.set.required.Members {
		all = min(all, s.ackedBy(m))
	}
	return all
}

// ackedBy returns the offset that m has acknowledged on an open connection, or -1.
func (s *State) ackedBy(m Member) int64 {
	acked := int64(-1)
	for i := range s.replicas {
		r := &s.replicas[i]
		if r.Member != m {
			continue
		}
		acked = max(acked, r.Applied)
		if r.Applied >= s.set.marker {
			acked = max(acked, r.Promised)
		}
	}
	return acked
}

// SetMarker records an offset after which the journal has no marker. A replica's promise counts only once it has applied that offset,
// because elections rank its copy by the last marker that it has applied.
func (s *State) SetMarker(offset int64) { s.set.marker = offset }

// Mark calls appendMarker, which returns the offset after the marker, and passes that to State.SetMarker.
func (t *Tracker) Mark(appendMarker func() int64) int64 {
	t.update(func(s *State) { s.SetMarker(math.MaxInt64) })
	offset := appendMarker()
	t.update(func(s *State) { s.SetMarker(offset) })
	return offset
}
