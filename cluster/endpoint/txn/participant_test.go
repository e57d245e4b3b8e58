package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

// journalShard is a primary that owns every slot except the foreign ones. Its commits end when the test says so.
type journalShard struct {
	now     time.Duration
	journal []*Record
	commits []func()
	foreign slot.Set
}

func (s *journalShard) Now() time.Duration               { return s.now }
func (*journalShard) Epoch() uint64                      { return 1 }
func (s *journalShard) Serves(at slot.Slot) bool         { return !s.foreign.Has(at) }
func (*journalShard) Acquire(ID, *Lock) (Response, bool) { return Response{Status: OK}, false }
func (*journalShard) Inherit(*Intent)                    {}
func (*journalShard) Release(ID)                         {}
func (*journalShard) Call(*Request, func(Response))      {}
func (s *journalShard) Commit(_ Durability, done func()) { s.commits = append(s.commits, done) }

func (s *journalShard) Write(w *Write) ([][]byte, bool) {
	s.journal = append(s.journal, w.Record)
	return make([][]byte, len(w.Calls)), true
}

// promote starts a primary on a journal.
func promote(journal []*Record, off Rule) (*Participant, *journalShard) {
	var l Ledger
	for _, r := range journal {
		l.Apply(r)
	}
	s := &journalShard{journal: journal}
	return NewParticipant(s, l.Snapshot(), TimeoutsFor(time.Second), off), s
}

// ask returns where the status of a request will be stored.
func ask(p *Participant, r *Request) *Status {
	status := new(Status)
	p.Handle(r, func(got Response) { *status = got.Status })
	return status
}

func holdOf(seq uint64, exclusive bool, slots ...slot.Slot) *Request {
	return &Request{Kind: Hold, ID: ID{Seq: seq}, Lock: &Lock{Slots: slots, Exclusive: exclusive}}
}

// In async mode the replica with the longest journal is promoted. A decision reaches one of three replicas, which then misses a
// failover. The new primary reports an abort and fails too.
func TestAnAbortOutlivesAnUncommittedDecision(t *testing.T) {
	for off, want := range map[Rule]Status{0: Aborted, RuleCommitAbort: OK} {
		inquiry := &Request{Kind: Inquire, ID: ID{Seq: 1}}
		inquire := func(p *Participant, s *journalShard) Status {
			status := ask(p, inquiry)
			for _, done := range s.commits {
				done()
			}
			return *status
		}
		first, decided := promote(nil, off)
		decide := holdOf(1, true, 0)
		decide.Then, decide.Others = Decide, []slot.Slot{1}
		require.Zero(t, *ask(first, decide), "the decision is not committed")

		second, aborted := promote(nil, off)
		require.Equal(t, Aborted, inquire(second, aborted))

		survivor := decided.journal
		if len(aborted.journal) >= len(survivor) { // a later history wins a tie
			survivor = aborted.journal
		}
		require.Equal(t, want, inquire(promote(survivor, off)), "without rule %d", off)
	}
}

func TestHoldsAreSharedByReadersAndGrantedInOrder(t *testing.T) {
	p, s := promote(nil, 0)
	require.Equal(t, OK, *ask(p, holdOf(1, false, 7)))
	require.Equal(t, OK, *ask(p, holdOf(2, false, 7, 8)))
	writer, lateReader := ask(p, holdOf(3, true, 7)), ask(p, holdOf(4, false, 7))
	require.Equal(t, OK, *ask(p, holdOf(5, true, 9)))
	ask(p, &Request{Kind: Release, ID: ID{Seq: 1}})
	require.Zero(t, *writer+*lateReader)
	ask(p, &Request{Kind: Release, ID: ID{Seq: 2}})
	require.Equal(t, []Status{OK, 0}, []Status{*writer, *lateReader})

	s.now = p.timeouts.Hold
	p.Tick()
	require.Equal(t, Busy, *lateReader)
	require.Equal(t, Retry, *ask(p, &Request{Kind: Decide, ID: ID{Seq: 3}}), "the hold has timed out")
}

func TestHoldsAreBounded(t *testing.T) {
	p, _ := promote(nil, 0)
	for i := range MaxHolds {
		require.Equal(t, OK, *ask(p, holdOf(uint64(i), true, slot.Slot(i))))
	}
	require.Equal(t, Busy, *ask(p, holdOf(MaxHolds, true, MaxHolds)))
}

// A unit writes slot 1 on this shard and slot 2 on another. Around a move of slot 2, the other shard's Apply can arrive here.
func TestApplyAnswersOnlyForTheNamedSlot(t *testing.T) {
	id := ID{Seq: 1}
	p, s := promote([]*Record{{Intents: []*Intent{{ID: id, Slots: []slot.Slot{1}, Calls: []Call{{}}}}}}, 0)
	apply := func(at slot.Slot, recovery bool) (got Response) {
		s.commits = nil
		p.Handle(&Request{Kind: Apply, ID: id, Slot: at, Recovery: recovery}, func(r Response) { got = r })
		for _, done := range s.commits {
			done()
		}
		return got
	}
	s.foreign.Add(2)
	assert.Equal(t, Retry, apply(2, true).Status, "the home would forget a decision that the other shard still needs")
	assert.Equal(t, OK, apply(1, true).Status)

	s.foreign = slot.Set{}
	assert.Equal(t, Response{Status: OK}, apply(2, false), "the client would get the replies of other keys")
	assert.Len(t, apply(1, false).Results, 1)
}
