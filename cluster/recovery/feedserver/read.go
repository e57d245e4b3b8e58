package feedserver

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	maxReadBytes = 4 << 20
	maxReads     = 32
	// quietWait is how long a read waits for the acknowledgements that replicas send unasked. Asking extends the journal, which
	// would fail a backup's pause and never let an idle journal rest.
	quietWait = 250 * time.Millisecond
	// commitTimeout exceeds the time after which a stalled replica leaves the in-sync set.
	commitTimeout = 45 * time.Second
	// announceBytes is how much archived journal the replicas of an idle primary may retain.
	announceBytes = 1 << 20
)

const (
	errNotPrimary  resp.Error = "TRYAGAIN This node is not the serving primary of the shard"
	errUncommitted resp.Error = "TRYAGAIN A replica has not acknowledged the journal"
	errForked      resp.Error = cut.GapCode + " its primary has another history: it has restarted, made a full sync or lost committed writes"
	errTrimmed     resp.Error = cut.GapCode + " its primary no longer has that part of the journal; see repl-tail-size"
)

// horizon is an end of the journal. Later writes belong to now or a later tick. It is immutable.
type horizon struct {
	cut.Cursor
	now cut.Tick
}

func (s *Service) horizon() *horizon {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.mu.stamper.Now(cut.TickAt(time.Now()))
	return &horizon{s.end(), now}
}

// leads reports whether this node's journal is that of shard. A shard without slots may have no lease.
func (s *Service) leads(shard string) bool {
	v := s.view.Load()
	return v.Shard.String() == shard && s.stamped.Load() != nil && (s.deps.Leased() || v.Leading && v.Nodes[v.Me].SlotCount == 0)
}

// read returns up to limit committed bytes. If there are none, it waits for the next tick, unless limit is 0.
func (s *Service) read(shard string, from cut.Cursor, limit int64) (h *horizon, data []byte, _ resp.Error) {
	history, continues := s.deps.Journal.Continues(from.History, from.Offset)
	h = s.committed.Load()
	if h == nil || h.History != history || h.Offset <= from.Offset {
		if h != nil && limit > 0 {
			sleep.For(s.lifetime, min(time.Until(h.now.End()), cut.TickLength))
		}
		h = s.commit(shard)
		if h == nil && s.leads(shard) {
			return nil, nil, errUncommitted
		}
	}
	if h == nil || h.History != history || !s.leads(shard) {
		return nil, nil, errNotPrimary
	} else if !continues {
		return nil, nil, errForked
	} else if limit == 0 {
		return h, nil, ""
	}
	return s.readUpTo(h, from, limit)
}

// readRetained is read for any member of the shard. The bytes may be uncommitted, so the client must confirm them with the primary.
func (s *Service) readRetained(shard string, from cut.Cursor, limit int64) (*horizon, []byte, resp.Error) {
	v, h := s.view.Load(), s.horizon()
	switch history, continues := s.deps.Journal.Continues(from.History, from.Offset); {
	case !continues || v.Shard.String() != shard:
		return nil, nil, errForked
	case h.History != history || h.Offset <= from.Offset:
		return nil, nil, "TRYAGAIN This node has not received that part of the journal"
	}
	return s.readUpTo(h, from, limit)
}

// readUpTo returns h and the first bytes between from and h. REQUIRES: h continues from.
func (s *Service) readUpTo(h *horizon, from cut.Cursor, limit int64) (_ *horizon, data []byte, _ resp.Error) {
	s.mu.Lock()
	s.mu.retention.markRead(from.Offset)
	s.mu.Unlock()
	cursor, _, err := s.deps.Journal.Resume(h.History, from.Offset)
	if errors.Is(err, journal.ErrNotInBacklog) {
		return nil, nil, errTrimmed
	} else if err != nil {
		return nil, nil, errNotPrimary
	}
	defer cursor.Close()
	data = make([]byte, min(limit, maxReadBytes, h.Offset-from.Offset))
	if !s.deps.Read(cursor, data) {
		return nil, nil, "TRYAGAIN The journal has changed during the read"
	}
	s.sentBytes.Add(int64(len(data)))
	return h, data, ""
}

// commit waits until the journal so far survives a failover. It returns nil if that fails.
func (s *Service) commit(shard string) *horizon {
	if !s.leads(shard) {
		return nil
	}
	s.stampIdle()
	const level = commit.Committed | commit.Background
	h, done := s.horizon(), make(chan error, 1)
	w := &commit.Waiter{Goal: commit.Goal{Level: level, Offset: h.Offset, Total: s.deps.Journal.End()}, Done: func(r commit.Result) { done <- r.Err }}
	s.deps.Commits.Watch(w)
	defer s.deps.Commits.Cancel(w)
	var err error
	select {
	case err = <-done:
	case <-time.After(quietWait):
		ctx, cancel := context.WithTimeout(s.lifetime, commitTimeout)
		defer cancel()
		err = s.deps.Commits.Wait(ctx, level)
	}
	if err != nil || !s.leads(shard) || s.end().History != h.History {
		return nil
	}
	s.committed.Store(h)
	return h
}

// stampIdle journals what the next write would, if a reader or the replicas need it sooner. It does nothing during a pause.
func (s *Service) stampIdle() {
	s.mu.Lock()
	last, announce := s.stamped.Load(), s.mu.retention.archived-s.mu.announced >= announceBytes
	s.mu.Unlock()
	if last == nil || last.layoutInput == s.input().layoutInput && !announce || !s.deps.Leading() {
		return
	}
	s.disp.NewUnits().Run(time.Now().UnixMilli(), 0, new(slot.SetOf(slot.Range{})), func(*command.Ctx) {
		s.stamp(func(st *cut.Stamper, clock cut.Tick, l *cut.Layout) (cut.Stamp, bool) {
			stamp, due := st.Stamp(clock, l)
			return stamp, due || announce
		})
	})
}

// cutAt ends a tick, provided that the shard has not written since at. It works during CLIENT PAUSE.
func (s *Service) cutAt(at cut.Cursor, tick cut.Tick) (*cut.Shard, resp.Error) {
	x, all := s.disp.NewExecutor(), slot.SetOf(slot.Range{Last: slot.Count - 1})
	defer x.Ship()
	x.Begin(time.Now().UnixMilli(), slices.Collect(all.All))
	defer x.End()
	switch v := s.view.Load(); {
	case !x.Writable(true) || !s.deps.Leased():
		return nil, errNotPrimary
	case s.end().History != at.History || s.deps.Journal.LastWrite() > at.Offset:
		return nil, "TRYAGAIN The shard has written during the cut"
	case s.deps.Prepared():
		return nil, "TRYAGAIN A cross-shard transaction is still prepared"
	case len(v.OpenSlots) > 0:
		return nil, "TRYAGAIN Slots are open for a key-by-key migration; see sextant cluster fix"
	}
	part, refusal := &cut.Shard{ID: s.view.Load().Shard.String()}, errNotPrimary
	s.stamp(func(st *cut.Stamper, clock cut.Tick, l *cut.Layout) (cut.Stamp, bool) {
		switch {
		case l.HandingOff():
			refusal = "TRYAGAIN Slots are being handed off"
		case tick >= clock+cut.MaxSkew:
			refusal = "TRYAGAIN The clocks of the primaries differ by more than 30 seconds"
		default:
			part.Layout, refusal = l, ""
			st.Observe(max(tick+1, st.Now(clock)))
		}
		stamp, _ := st.Stamp(clock, l)
		return stamp, true
	})
	part.Cursor = s.end()
	return part, refusal
}
