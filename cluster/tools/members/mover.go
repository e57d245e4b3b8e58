package members

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// parallelSlots is the number of slots drained at once. A MIGRATE spends most of its time waiting for replicas.
	parallelSlots = 4
	// stallTimeout bounds a move that makes no progress. It covers ReplyTimeout plus a failover at
	// the default node timeout.
	stallTimeout = time.Minute
	// gossipTimeout is how long any error is retried, because nodes learn of a failover one by one.
	gossipTimeout = 2 * time.Second
)

// mover migrates slots: key by key in this file, or as in atomic.go. The command's goroutine owns it.
type mover struct {
	*session.Session
	MoveOptions
	cluster   *session.Cluster // as it was when the plan was made
	primaries []string         // ids, at that time
	total     int              // slots to move
	began     time.Time

	successors  map[string]string // from a planned primary to the current one, after a failover
	slots, keys int               // moved so far
	interrupted bool              // a MIGRATE may have been cut off and left keys on both nodes
}

func newMover(s *session.Session, c *session.Cluster, o MoveOptions, total int) *mover {
	o.KeyTimeout, o.Pipeline = cmp.Or(o.KeyTimeout, DefaultKeyTimeout), cmp.Or(o.Pipeline, DefaultPipeline)
	m := &mover{Session: s, MoveOptions: o, cluster: c, total: total, began: time.Now(), successors: map[string]string{}}
	for i := range c.Nodes {
		if n := &c.Nodes[i]; !n.Replica() && c.Reachable(n.ID) {
			m.primaries = append(m.primaries, n.ID)
		}
	}
	return m
}

// moveWithRetry moves one batch. It retries temporary errors and follows failovers on both sides.
func (m *mover) moveWithRetry(ctx context.Context, planned manage.Transfers) error {
	b := planned
	b.From, b.To = cmp.Or(m.successors[b.From], b.From), cmp.Or(m.successors[b.To], b.To)
	defer func() { m.successors[planned.From], m.successors[planned.To] = b.From, b.To }()
	var lastProgress time.Time
	var lastErr error
	for keys := -1; ; session.Pause(ctx) {
		err := m.move(ctx, &b)
		if err == nil {
			return nil
		}
		if session.Expired(ctx) {
			return cmp.Or(lastErr, err)
		}
		lastErr = err
		outcome, why := m.classify(ctx, &b, err)
		if m.keys > keys || outcome == moveRedirected {
			keys, lastProgress = m.keys, time.Now()
		}
		switch stalled := time.Since(lastProgress); {
		case outcome == moveCommitted:
			m.slots += b.Slots.Len()
			return nil
		case stalled > stallTimeout, outcome == moveFailed && stalled > gossipTimeout:
			return err
		}
		m.ReportProgress("moving slots, waiting: "+why, m.slots, m.total)
	}
}

// moveOutcome classifies an attempt that returned an error.
type moveOutcome int

const (
	moveFailed     moveOutcome = iota
	moveRetryable              // the error is temporary
	moveRedirected             // the source or the target failed over
	moveCommitted              // the target owns the slots despite the error
)

// classify also updates b to name the current primaries of both shards.
func (m *mover) classify(ctx context.Context, b *manage.Transfers, err error) (outcome moveOutcome, why string) {
	why = session.Explain(err)
	if session.IsBusy(err) || session.ErrorCode(err) == resp.ErrClusterDown.Code() {
		outcome = moveRetryable
	}
	if inDoubt(err) {
		outcome, m.interrupted = moveRetryable, true
	}
	for _, id := range []*string{&b.From, &b.To} {
		addr, primary := m.cluster.Remotes[*id].Addr, m.currentPrimary(ctx, *id)
		if primary == nil {
			outcome, why = moveRetryable, "the shard of "+addr+" has no primary"
			continue
		}
		if primary.ID != *id {
			outcome, why = moveRedirected, primary.Addr()+" has replaced "+addr
			m.interrupted, *id = true, primary.ID
		}
		left := b.Slots
		left.Subtract(&primary.Slots)
		if id == &b.To && left.Empty() {
			return moveCommitted, ""
		}
	}
	return outcome, why
}

// errTargetInDoubt is how MIGRATE passes on the reply of its target.
const errTargetInDoubt = "ERR Target instance replied with error: " + resp.ErrInDoubt

// inDoubt reports whether a command may or may not have run: a connection broke, here or between the nodes, or a node could not
// replicate the write.
func inDoubt(err error) bool {
	code := session.ErrorCode(err)
	return code == "" || code == "IOERR" || errors.Is(err, resp.ErrInDoubt) || errors.Is(err, errTargetInDoubt)
}

// currentPrimary returns the primary of the shard that id belonged to, or nil if it has none. It
// asks that node first, because its view is the most recent.
func (m *mover) currentPrimary(ctx context.Context, id string) *nodelist.Node {
	for _, witness := range append([]string{id}, m.primaries...) {
		nodes, err := m.cluster.Remotes[witness].Nodes(ctx)
		if err != nil {
			continue
		}
		if n := manage.Leader(m.cluster.Nodes, nodes, id); n != nil && m.cluster.Remotes[n.ID] != nil {
			return n
		}
		break
	}
	return nil
}

// move makes one attempt to move a batch.
func (m *mover) move(ctx context.Context, b *manage.Transfers) error {
	from, to := m.cluster.Remotes[b.From], m.cluster.Remotes[b.To]
	if err := session.CheckDatabasesFit(ctx, from, to); err != nil {
		return err
	}
	if err := session.CopyLibraries(ctx, from, to); err != nil {
		return err
	}
	// The target comes first, so that it accepts the clients that the source redirects.
	if _, err := to.Pipeline(ctx, session.PerSlot(&b.Slots, "SETSLOT", "IMPORTING", b.From)); err != nil {
		return err
	}
	if _, err := from.Pipeline(ctx, session.PerSlot(&b.Slots, "SETSLOT", "MIGRATING", b.To)); err != nil {
		return err
	}
	contents, err := from.ContentsOf(ctx, &b.Slots)
	if err != nil {
		return err
	}
	if err := m.drainAll(ctx, from, b, contents); err != nil {
		return err
	}
	if err := m.assign(ctx, b); err != nil {
		return err
	}
	m.slots += b.Slots.Len()
	return nil
}

// drainAll drains the slots of a batch, several at a time.
func (m *mover) drainAll(ctx context.Context, from *session.Remote, b *manage.Transfers, contents map[slot.Slot]session.SlotContents) (err error) {
	type result struct {
		conn *session.Remote
		keys int
		err  error
	}
	results := make(chan result, parallelSlots) // also the pool of idle connections
	for range parallelSlots {
		results <- result{conn: &session.Remote{Addr: from.Addr, IP: from.IP, Port: from.Port, Opts: from.Opts}}
	}
	collect := func() *session.Remote {
		r := <-results
		m.keys, err = m.keys+r.keys, cmp.Or(err, r.err)
		return r.conn
	}
	for i, s := range session.SlotList(&b.Slots) {
		for _, db := range contents[s].Dbs {
			r := result{conn: collect()}
			if err != nil {
				results <- r
				break
			}
			go func() {
				r.err = m.migrateKeys(ctx, r.conn, b.To, db, s, &r.keys)
				results <- r
			}()
		}
		if err != nil {
			break
		}
		m.ReportProgress("moving slots", m.slots+i+1, m.total)
	}
	for range parallelSlots {
		collect().Disconnect()
	}
	return err
}

// drain migrates all keys of open slots, one slot at a time.
func (m *mover) drain(ctx context.Context, from *session.Remote, toID string, slots *slot.Set) error {
	contents, err := from.ContentsOf(ctx, slots)
	for s := range slots.All {
		for _, db := range contents[s].Dbs {
			if err := m.migrateKeys(ctx, from, toID, db, s, &m.keys); err != nil {
				return err
			}
		}
	}
	return err
}

// migrateKeys empties one database of an open slot. It terminates because new keys go to the target. Any goroutine may call it:
// it counts in moved, and only reads m.
func (m *mover) migrateKeys(ctx context.Context, from *session.Remote, toID string, db int, s slot.Slot, moved *int) error {
	to := manage.Find(m.cluster.Nodes, toID)
	for {
		keys, err := from.CallIn(ctx, db, session.ReplyTimeout, "CLUSTER", "GETKEYSINSLOT", strconv.Itoa(int(s)), strconv.Itoa(m.Pipeline))
		if err != nil || len(keys.Elems) == 0 {
			return err
		}
		argv := []string{"MIGRATE", to.Host, strconv.Itoa(to.Port), "", strconv.Itoa(db), strconv.FormatInt(m.KeyTimeout.Milliseconds(), 10)}
		if m.Replace || m.interrupted { // the source's copy is the current one for as long as it exists
			argv = append(argv, "REPLACE")
		}
		if password := m.cluster.Remotes[toID].Password(ctx); password != "" && m.User != "" {
			argv = append(argv, "AUTH2", m.User, password)
		} else if password != "" {
			argv = append(argv, "AUTH", password)
		}
		argv = append(argv, "KEYS")
		for _, k := range keys.Elems {
			argv = append(argv, k.Text())
		}
		if _, err := from.CallIn(ctx, db, m.KeyTimeout+session.ReplyTimeout, argv...); err != nil {
			return err
		}
		*moved += len(keys.Elems)
	}
}

// assign transfers the ownership of drained slots: in one step, or slot by slot on servers without
// CLUSTER MOVESLOTSRANGE.
func (m *mover) assign(ctx context.Context, b *manage.Transfers) error {
	remotes := m.cluster.Remotes
	// The source receives the command, because it refuses if it still has keys in the slots.
	err := remotes[b.From].Do(ctx, session.AppendRanges([]string{"CLUSTER", "MOVESLOTSRANGE", b.To}, b.Slots.Ranges()...)...)
	if !session.Unsupported(err) {
		return err
	}
	commands := session.PerSlot(&b.Slots, "SETSLOT", "NODE", b.To)
	for _, id := range []string{b.To, b.From} {
		if _, err := remotes[id].Pipeline(ctx, commands); err != nil {
			return err
		}
	}
	for _, id := range m.primaries {
		if id != b.From && id != b.To {
			_, _ = remotes[id].Pipeline(ctx, commands) // optional: gossip carries the change too
		}
	}
	return nil
}
