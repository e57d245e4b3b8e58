package txn

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

// diskShard is a primary whose journal is on the disk only as far as a commit has synced it.
type diskShard struct {
	journalShard
	cluster       *diskCluster
	participant   *Participant
	writes        []*Write
	synced, syncs int
}

func (*diskShard) Acquire(_ ID, l *Lock) (Response, bool) {
	return Response{Status: OK, Reads: make([][]byte, len(l.Reads))}, false
}

func (s *diskShard) Write(w *Write) ([][]byte, bool) {
	s.writes = append(s.writes, w)
	return make([][]byte, len(w.Calls)), true
}

func (s *diskShard) Commit(d Durability, done func()) {
	end := len(s.writes)
	s.cluster.After(0, func() {
		if d == Synced {
			s.synced, s.syncs = max(s.synced, end), s.syncs+1
		}
		done()
	})
}

func (s *diskShard) Call(r *Request, done func(Response)) {
	s.cluster.Call(strconv.Itoa(int(r.Slot)), r, 0, done)
}

func (s *diskShard) hasRun() bool {
	return slices.ContainsFunc(s.writes, func(w *Write) bool { return len(w.Calls) > 0 })
}

// diskCluster is a Network in which shard i owns slot i. It runs one event at a time.
type diskCluster struct {
	shards []*diskShard
	events []func()
}

// startOn starts a shard on each journal.
func startOn(journals [][]*Write) *diskCluster {
	c := &diskCluster{}
	for _, writes := range journals {
		var ledger Ledger
		for _, w := range writes {
			if w.Record != nil {
				ledger.Apply(w.Record)
			}
		}
		s := &diskShard{cluster: c, writes: slices.Clone(writes)}
		s.participant = NewParticipant(s, ledger.Snapshot(), TimeoutsFor(time.Second), 0)
		c.shards = append(c.shards, s)
	}
	return c
}

func (*diskCluster) Now() time.Duration                { return 0 }
func (*diskCluster) Epoch(string) uint64               { return 0 }
func (*diskCluster) Cancelled() bool                   { return false }
func (c *diskCluster) After(_ time.Duration, f func()) { c.events = append(c.events, f) }
func (c *diskCluster) Send(node string, r *Request)    { c.Call(node, r, 0, func(Response) {}) }

func (*diskCluster) Owner(s slot.Slot) (Owner, bool) {
	return Owner{strconv.Itoa(int(s)), strconv.Itoa(int(s))}, true
}

func (c *diskCluster) Call(node string, r *Request, _ time.Duration, done func(Response)) {
	c.After(0, func() {
		c.shards[node[0]-'0'].participant.Handle(r, func(got Response) { c.After(0, func() { done(got) }) })
	})
}

func (c *diskCluster) step() bool {
	if len(c.events) == 0 {
		return false
	}
	event := c.events[0]
	c.events = c.events[1:]
	event()
	return true
}

// tick makes every shard take the coordinator for silent.
func (c *diskCluster) tick() {
	for _, s := range c.shards {
		s.now += time.Minute
		s.participant.Tick()
	}
}

// eachPowerCut visits every combination of journals that a power failure can leave of the shards from len(kept) on.
func (c *diskCluster) eachPowerCut(kept [][]*Write, visit func(journals [][]*Write)) {
	if len(kept) == len(c.shards) {
		visit(kept)
		return
	}
	s := c.shards[len(kept)]
	for end := s.synced; end <= len(s.writes); end++ {
		c.eachPowerCut(append(slices.Clip(kept), s.writes[:end]), visit)
	}
}

// moveUnit writes slot i, which receives a value if receives[i] is set.
func moveUnit(receives []bool) *Unit {
	var writes []Op
	u := &Unit{Plan: func([][]byte) []Op { return writes }}
	for i := range receives {
		writes = append(writes, Op{Slot: slot.Slot(i), Write: true, Receives: receives[i]})
	}
	u.Ops = writes
	return u
}

func TestPowerFailureLosesNoMovedValue(t *testing.T) {
	for name, c := range map[string]struct {
		receives []bool
		syncs    []int // without a fault
	}{
		"plain writes":       {[]bool{false, false}, []int{0, 0}},
		"one written shard":  {[]bool{true}, []int{0}},
		"to the first shard": {[]bool{true, false}, []int{1, 0}},
		"to the last shard":  {[]bool{false, true}, []int{0, 1}},
		"to two shards":      {[]bool{false, true, true}, []int{0, 1, 2}},
		"an exchange":        {[]bool{true, true}, []int{1, 2}},
	} {
		// The shards start their recovery after each event in turn, and at last not at all.
		for tickAt, ticked := 0, true; ticked; tickAt++ {
			running := startOn(make([][]*Write, len(c.receives)))
			var result Result
			Coordinate(ID{Seq: 1}, moveUnit(c.receives), InTurn, running, TimeoutsFor(time.Second), func(r Result) { result = r })
			ticked = false
			for events := 0; running.step(); events++ {
				if events == tickAt {
					running.tick()
					ticked = true
				}
				running.eachPowerCut(nil, func(journals [][]*Write) {
					restarted := startOn(journals)
					for restarted.tick(); restarted.step(); {
					}
					someRan := slices.ContainsFunc(restarted.shards, (*diskShard).hasRun)
					for i, s := range restarted.shards {
						require.False(t, someRan && c.receives[i] && !s.hasRun(), "%s: shard %d lacks the value after event %d", name, i, events)
					}
				})
			}
			if ticked {
				continue
			}
			require.Equal(t, OK, result.Status, name)
			for i, s := range running.shards {
				require.Equal(t, c.syncs[i], s.syncs, "%s: the fsyncs of shard %d", name, i)
				require.Empty(t, s.participant.unsynced, name)
			}
		}
	}
}
