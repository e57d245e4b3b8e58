package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/follow"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// snapshot is one attempt to start a full sync on every shard at the same logical instant.
//
// Consistency does not rest on the write pause, which may expire or be lifted by another client. Once all syncs have started, every
// primary must still be at the replication offset where its shard's started, apart from a PING. Then all the snapshots were
// current at one moment. No shard had a prepared cross-shard transaction then, so none is half applied.
type snapshot struct {
	cluster   *session.Cluster
	primaries []*nodelist.Node
	// For each primary: a connection to it, a connection to the node that sends its snapshot (the primary or a replica), and a
	// second one to that node, which carries the RDB after take.
	control, senders, streams []*session.Remote
	links                     []follow.Link    // over streams; set by prepare
	before                    []session.Vitals // the INFO of each sender before the pause

	cancelSaves bool   // the attempt may cancel background saves
	cancelled   []bool // for each sender, whether it did

	feedCut *feed.Position // if set, take also ends a tick of the archive feed, and stores its position here

	time   time.Time
	pause  time.Duration
	shards []archive.Shard
}

func newSnapshot(ctx context.Context, s *session.Session, c *session.Cluster, fromReplicas bool) *snapshot {
	snap := &snapshot{cluster: c}
	snap.primaries, snap.control = c.Primaries()
	for i, r := range snap.control {
		if fromReplicas {
			r = cmp.Or(syncedReplica(ctx, c, snap.primaries[i].ID), r)
		}
		stream := s.NewRemote(r.IP, r.Port) // a clone would give up at a failover, but the snapshot stays valid
		snap.senders, snap.streams = append(snap.senders, r), append(snap.streams, stream)
	}
	snap.before, snap.cancelled = make([]session.Vitals, len(snap.senders)), make([]bool, len(snap.senders))
	snap.links = make([]follow.Link, len(snap.streams))
	return snap
}

// syncedReplica returns the most advanced replica of a primary whose link is up, or nil. It prefers one that is not writing a snapshot.
func syncedReplica(ctx context.Context, c *session.Cluster, primary string) (best *session.Remote) {
	var bestInfo session.Vitals
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.Primary != primary || !c.Reachable(n.ID) || n.Has("fail") {
			continue
		}
		fields, err := c.Remotes[n.ID].Info(ctx, "INFO", "everything")
		info := session.Vitals(fields)
		if err != nil || info["master_link_status"] != "up" || info.Number("repl_apply_errors") > 0 {
			continue
		}
		if best == nil || bestInfo.Snapshotting() && !info.Snapshotting() ||
			bestInfo.Snapshotting() == info.Snapshotting() && info.Number("master_repl_offset") > bestInfo.Number("master_repl_offset") {
			best, bestInfo = c.Remotes[n.ID], info
		}
	}
	return best
}

func (s *snapshot) close(ctx context.Context) {
	for _, r := range s.streams {
		r.Disconnect()
	}
	s.restartSaves(ctx)
}

func (s *snapshot) take(ctx context.Context, maxPause time.Duration) error {
	if _, err := DescribeShards(s.cluster.Nodes, s.primaries); err != nil {
		return explainUnreachable(s.cluster, err)
	}
	if err := session.OnAll(s.control, func(i int, _ *session.Remote) error { return s.onSender(i, s.prepare(ctx, i)) }); err != nil {
		return err
	}
	if _, err := s.dataTime(ctx); err != nil { // start no snapshot that cut would discard
		return err
	}
	distance := session.MeasureDistance(ctx, s.control, s.roundTrips())
	if err := session.OnAll(s.senders, func(i int, _ *session.Remote) error { return s.cancelOldSave(ctx, i) }); err != nil {
		return err
	}
	began := time.Now()
	defer func() {
		// If this fails, the pause expires by itself.
		_ = session.OnAll(s.control, func(_ int, r *session.Remote) error {
			_, err := r.Call(context.WithoutCancel(ctx), maxPause, "CLIENT", "UNPAUSE")
			return err
		})
		s.pause = min(time.Since(began), maxPause)
	}()
	// The first request and the last reply travel outside the pause, which the nodes end by themselves.
	paused, cancel := context.WithTimeout(ctx, maxPause+distance.RoundTrip)
	defer cancel()
	err := s.cut(paused, maxPause)
	if err != nil && time.Since(began) >= maxPause && !session.Expired(ctx) {
		if distance.Needed() > maxPause*3/4 {
			err = fmt.Errorf("%w; %w", err, distance)
		}
		return fmt.Errorf("the snapshots did not start within the --max-pause of %v: %w", maxPause, err)
	}
	return err
}

// roundTrips is how many cut needs at least: to pause, to start the snapshots, and to confirm their positions.
func (s *snapshot) roundTrips() int {
	trips := 3
	if !slices.Equal(s.senders, s.control) {
		trips++
	}
	if s.feedCut != nil {
		trips++
	}
	return trips
}

// confirmations are the queries of dataTime, confirmPosition and cutFeed.
func (s *snapshot) confirmations() [][]string {
	queries := [][]string{{"INFO", "standby"}, {"CLUSTER", "NODES"}, {"CLUSTER", "INFO"}, {"INFO", "cluster"}, {"INFO", "replication"}}
	if s.feedCut != nil {
		queries = append(queries, []string{"CLUSTER", "ARCHIVE", "STATUS"})
	}
	return queries
}

func (s *snapshot) discardPrefetched() {
	for _, r := range s.control {
		r.DiscardPrefetched()
	}
}

func (s *snapshot) cut(ctx context.Context, maxPause time.Duration) error {
	defer s.discardPrefetched()
	pause := []string{"CLIENT", "PAUSE", strconv.FormatInt(maxPause.Milliseconds(), 10), "WRITE"}
	positions, selves := make([]follow.Position, len(s.control)), make([]*nodelist.Node, len(s.control))
	err := session.OnAll(s.control, func(i int, r *session.Remote) (err error) {
		if err = r.Prefetch(ctx, session.ReplyTimeout, pause, []string{"INFO", "cluster"}, []string{"INFO", "replication"}); err != nil {
			return err
		}
		if err = r.Do(ctx, pause...); err == nil {
			if err = awaitTransactions(ctx, r); err != nil {
				return err
			}
			if err = s.awaitSender(ctx, i); err == nil {
				positions[i], err = s.startShard(ctx, i)
			}
			err = s.onSender(i, err)
		}
		return err
	})
	if err == nil {
		err = session.OnAll(s.control, func(_ int, r *session.Remote) error {
			return r.Prefetch(ctx, session.QueryTimeout, s.confirmations()...)
		})
	}
	if err != nil {
		return err
	}
	if s.time, err = s.dataTime(ctx); err != nil { // before the offsets, so that it describes the positions
		return err
	}
	err = session.OnAll(s.control, func(i int, r *session.Remote) (err error) {
		selves[i], err = confirmPosition(ctx, r, positions[i])
		return err
	})
	if err == nil {
		s.shards, err = DescribeShards(s.cluster.Nodes, selves)
	}
	if err == nil && s.feedCut != nil {
		*s.feedCut, err = cutFeed(ctx, s.control, positions)
	}
	for i := range s.shards {
		if s.senders[i] != s.control[i] {
			s.shards[i].Replica = s.senders[i].Addr
		}
	}
	return err
}

var errPrepared = errors.New("a cross-shard transaction is still prepared; see CLUSTER TRANSACTIONS")

// awaitTransactions waits until a paused primary has applied or aborted its prepared transactions. It prepares no new ones.
func awaitTransactions(ctx context.Context, r *session.Remote) error {
	for {
		info, err := r.Info(ctx, "INFO", "cluster")
		if err != nil || session.Vitals(info).Number("cross_shard_prepared") == 0 {
			return err
		}
		time.Sleep(time.Millisecond)
		if session.Expired(ctx) { // no command waits for this
			return errPrepared
		}
	}
}

// onSender adds the replica's address to an error of shard i, if a replica sends its snapshot.
func (s *snapshot) onSender(i int, err error) error {
	if err == nil || s.senders[i] == s.control[i] {
		return err
	}
	return fmt.Errorf("with replica %s: %w", s.senders[i].Addr, err)
}

// awaitSender waits until the sender of shard i has all that its primary has now.
func (s *snapshot) awaitSender(ctx context.Context, i int) error {
	if s.senders[i] == s.control[i] {
		return nil
	}
	primary, err := s.control[i].Info(ctx, "INFO", "replication")
	for err == nil {
		var replica session.Vitals
		if replica, err = s.senders[i].Info(ctx, "INFO", "replication"); err != nil {
			break
		}
		if replica.Number("master_repl_offset") >= session.Vitals(primary).Number("master_repl_offset") {
			return nil
		}
		time.Sleep(time.Millisecond) // WAIT counts any replica, and only the writes of its own connection
	}
	if session.Expired(ctx) {
		return errors.New("it has not caught up with its primary")
	}
	return err
}

// prepare does all that can be done before writes are paused, and fails if shard i could not start a snapshot at once.
func (s *snapshot) prepare(ctx context.Context, i int) (err error) {
	control, stream := s.control[i], s.streams[i]
	if s.before[i], err = s.senders[i].Info(ctx, "INFO", "everything"); err != nil {
		return err
	}
	if err := s.checkIdle(ctx, i); err != nil {
		return err
	}
	info, err := control.Info(ctx, "INFO", "clients")
	if err != nil {
		return err
	}
	if cmp.Or(info["paused_actions"], "none") != "none" {
		return errors.New("clients are already paused") // the backup would end that pause
	}
	status, err := control.Status(ctx)
	if err != nil {
		return err
	}
	catchUp, cancel := context.WithTimeout(ctx, session.QueryTimeout)
	defer cancel()
	if err := s.awaitSender(catchUp, i); err != nil { // a replica that lags would use up the pause
		return err
	}
	if err := stream.Connect(ctx); err != nil {
		return err
	}
	s.links[i], err = follow.OpenSnapshot(ctx, stream.Conn, status.Protocol > 0) // Redis and Valkey would delay a diskless sync by seconds
	return err
}

// confirmPosition returns a primary's own line of CLUSTER NODES, provided that it still serves and has not written since position.
func confirmPosition(ctx context.Context, r *session.Remote, position follow.Position) (*nodelist.Node, error) {
	nodes, err := r.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	status, err := r.Status(ctx)
	if err != nil {
		return nil, err
	}
	shard, err := r.Info(ctx, "INFO", "cluster") // before the offset, so that it describes the position
	if err != nil {
		return nil, err
	}
	info, err := r.Info(ctx, "INFO", "replication")
	switch me := session.Myself(nodes); {
	case err != nil:
		return nil, err
	case me.Replica():
		return nil, errors.New("it is no longer a primary")
	case status.NotServing != "" && (!me.Slots.Empty() || len(me.Importing) > 0):
		return nil, errors.New("it is not serving: " + status.NotServing)
	case !unwrittenSince(position, info):
		return nil, errors.New("its replication offset advanced during the pause")
	case session.Vitals(shard).Number("cross_shard_prepared") > 0:
		return nil, errPrepared
	case session.Vitals(shard).Number("key_move_in_progress") > 0:
		return nil, errors.New("keys are moving to a key group")
	default:
		return me, nil
	}
}

// pingBytes is the length of a PING in the replication stream. Every write is longer.
const pingBytes = int64(len("*1\r\n$4\r\nPING\r\n"))

// unwrittenSince reports whether a primary with this INFO still has the data of position. A pause does not stop the periodic PING
// to the replicas, and in a large cluster some shard is likely to send one during every attempt.
func unwrittenSince(position follow.Position, info session.Vitals) bool {
	offset, err := strconv.ParseInt(info["master_repl_offset"], 10, 64)
	return err == nil && info["master_replid"] == position.History && (offset == position.Offset || offset == position.Offset+pingBytes)
}

// DescribeShards checks that primaries hold all data of the cluster with these members, each slot exactly once.
func DescribeShards(members []nodelist.Node, primaries []*nodelist.Node) (shards []archive.Shard, err error) {
	var owned slot.Set
	for _, n := range primaries {
		if owned.Intersects(&n.Slots) {
			return nil, fmt.Errorf("%s and another primary claim the same slots", n.Addr())
		}
		owned.Union(&n.Slots)
		var importing slot.Set
		for _, o := range n.Importing {
			importing.Add(o.Slot)
		}
		for _, o := range n.Migrating {
			if !slices.ContainsFunc(primaries, func(p *nodelist.Node) bool { return p.ID == o.Peer }) {
				return nil, fmt.Errorf("slot %d is migrating to %s, which is not a reachable primary", o.Slot, o.Peer)
			}
		}
		shards = append(shards, archive.Shard{Node: n.ID, Addr: n.Addr(), Slots: archive.RangesOf(&n.Slots), Importing: archive.RangesOf(&importing)})
	}
	for i := range members {
		missing := members[i].Slots
		missing.Subtract(&owned)
		if !missing.Empty() {
			return nil, fmt.Errorf("slots %s of %s have no reachable primary", missing.Brief(), members[i].Addr())
		}
	}
	if owned.Empty() {
		return nil, errors.New("the cluster has no slots assigned")
	}
	return shards, nil
}
