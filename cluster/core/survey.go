package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// surveyor polls the voters and the nodes of this shard for the reports that the rule in choice.go needs. It polls
// while the primary appears to have failed, and again once a quorum has voted; failover.go explains why. Surveys are
// numbered, so that the candidate can ignore reports from before the votes.
type surveyor struct {
	*env
	members *membership  // read only
	live    *liveness    // read only
	chosen  *chosenState // read only
	copies  *copyJudge
	out     *output

	seq         uint64 // of the last survey
	quorumSince Mono   // since when this node has reached a quorum without a break
	surveyState
}

// surveyState is reset when this node has no more reason to stand, or cannot.
type surveyState struct {
	first   uint64 // the sequence number of the first survey; 0 if there is none
	sentAt  Mono
	due     bool // the last survey has not been sent yet
	answers map[bus.NodeID]surveyAnswer
	freeAt  map[bus.NodeID]Mono // since when each node has been ready, with no lease in its way
}

// surveyAnswer is a node's newest report.
type surveyAnswer struct {
	*bus.Report
	copy     bus.Copy
	bootID   uint64
	voterVer uint64
	at       Mono
}

// tick keeps quorumSince. A node that is cut off or paused cannot tell whether others are silent.
func (s *surveyor) tick() {
	s.quorumSince = max(s.quorumSince, s.wokenAt, s.listeningSince)
	if !s.live.quorumResponsive() {
		s.quorumSince = s.now
	}
}

// poll begins a survey if one is due.
func (s *surveyor) poll() {
	if s.first == 0 || s.now-s.sentAt >= s.members.resendEvery() {
		s.ask()
	}
}

// ask begins a survey, and returns its sequence number.
func (s *surveyor) ask() uint64 {
	s.seq++
	if s.first == 0 {
		s.surveyState = surveyState{first: s.seq, answers: map[bus.NodeID]surveyAnswer{}, freeAt: map[bus.NodeID]Mono{}}
	}
	s.sentAt, s.due = s.now, true
	return s.seq
}

func (s *surveyor) stop() { s.surveyState = surveyState{} }

// send sends the survey that is due to the voters and the shard. stat describes this node.
func (s *surveyor) send(stat bus.Stat) {
	s.due = false
	ping := &bus.Ping{Reply: true, Stat: stat, Survey: &bus.Survey{Shard: s.shard(), BootID: s.life, Seq: s.seq}}
	for _, p := range s.members.nodes {
		if p.row.Shard == s.shard() || slices.Contains(s.chosen.voters, p.row.ID) {
			s.out.sendUrgent(p.row.ID, ping, s.chosen.voterVer, 0)
		}
	}
}

func (s *surveyor) onReport(from *bus.Header, stat bus.Stat, r *bus.Report) {
	old, known := s.answers[from.From]
	if q := r.Survey; s.first == 0 || q.BootID != s.life || q.Shard != s.shard() || q.Seq < s.first || known && q.Seq < old.Survey.Seq {
		return
	}
	s.answers[from.From] = surveyAnswer{r, bus.Copy{Member: bus.NewMember(from.From, from.Inc), Stat: stat}, from.Boot, from.VoterVer, s.now}
}

// answer returns a node's last report. It is valid if it comes from the node's current process, is at most T/2 old, and
// answers a survey whose number is at least since.
func (s *surveyor) answer(id bus.NodeID, since uint64) (surveyAnswer, bool) {
	a, ok := s.answers[id]
	p := s.members.find(id)
	return a, ok && p != nil && a.Survey.Seq >= since && a.bootID == p.boot && s.now-a.at <= s.t()/2
}

// voterReports returns the voters' valid reports (see answer) by voter index, and whether they form a quorum.
func (s *surveyor) voterReports(since uint64) (reports []*bus.Report, quorum bool) {
	reports = make([]*bus.Report, len(s.chosen.voters))
	for i, id := range s.chosen.voters {
		if a, ok := s.answer(id, since); ok && a.Voter && s.rules.compareVersions(a.voterVer, s.chosen.voterVer) == 0 {
			reports[i] = a.Report
		}
	}
	return reports, s.chosen.isQuorum(func(i int) bool { return reports[i] != nil })
}

// expectedBase returns the record that an election would build on now, or nil until a quorum has reported.
func (s *surveyor) expectedBase() *bus.Rec {
	reports, quorum := s.voterReports(0)
	if !quorum {
		return nil
	}
	votes := make([]*bus.VoteAck, len(reports))
	for i, r := range reports {
		if r != nil {
			votes[i] = &bus.VoteAck{Rec: r.Rec}
		}
	}
	return s.rules.baseRecord(votes, s.chosen.voterConfig, s.chosen.myRec())
}

// leaseOver reports whether a quorum would vote now.
func (s *surveyor) leaseOver() bool {
	reports, _ := s.voterReports(0)
	return s.chosen.isQuorum(func(i int) bool { return reports[i] != nil && !reports[i].Leased })
}

// shardAnswered reports whether every running node of the shard has answered a survey whose number is at least since.
func (s *surveyor) shardAnswered(since uint64) bool {
	return !slices.ContainsFunc(s.members.nodes, func(p *peer) bool {
		_, answered := s.answer(p.row.ID, since)
		return !answered && p.row.Shard == s.shard() && s.live.responsive(p.row.ID) && p.exit() == nil
	})
}

// awaitsFirstAnswers reports whether a running node of the shard has not answered the first survey, and that survey has not been
// repeated yet. The node's last ping may show an older position than it has, so two equal replicas could both stand and split the vote.
func (s *surveyor) awaitsFirstAnswers() bool { return s.seq == s.first && !s.shardAnswered(0) }

// lastRenewal is what the primary told the voters when it last renewed its lease.
type lastRenewal struct {
	known      bool         // the voters that remember a renewal intersect every quorum
	floor      bus.Position // after its last write
	empty      bool
	slotsMoved bool          // since then
	remembered []*bus.Report // of the voters that remember it
}

// servedWithout returns how long a node had been silent at the last renewal. It takes the shortest time that a voter
// reports.
func (l lastRenewal) servedWithout(id bus.NodeID) (shortest Mono) {
	for _, r := range l.remembered {
		i := slices.IndexFunc(r.Absences, func(a bus.Absence) bool { return a.ID == id })
		if i < 0 {
			return 0
		}
		if d := Mono(r.Absences[i].Duration); shortest == 0 || d < shortest {
			shortest = d
		}
	}
	return shortest
}

func (s *surveyor) lastRenewal(rec *bus.Rec, since uint64) lastRenewal {
	reports, _ := s.voterReports(since)
	knows := func(i int) bool { return reports[i] != nil && reports[i].Floor.Marker.Compare(firstMarker(rec)) > 0 }
	if !s.chosen.blocks(knows) {
		return lastRenewal{}
	}
	last := lastRenewal{known: true, empty: true}
	for i, r := range reports {
		last.slotsMoved = last.slotsMoved || r != nil && r.SlotsMoved
		if !knows(i) {
			continue
		}
		last.remembered = append(last.remembered, r)
		last.empty = last.empty && r.Empty
		if r.Floor.Compare(last.floor) > 0 {
			last.floor = r.Floor
		}
	}
	return last
}
