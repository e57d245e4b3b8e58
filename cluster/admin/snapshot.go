package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/admin/internal/archive"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// snapshot is one attempt to start a full sync on every primary at the same logical instant.
//
// Consistency does not rest on the write pause, which may expire or be lifted by another client. Once all syncs have started, every
// primary must still be at the replication offset where its own started. Then all the snapshots were current at one moment.
type snapshot struct {
	cluster   *cluster
	primaries []*manage.Node
	// Two connections to each primary. A stream carries the RDB after take.
	control, streams []*remote

	time   time.Time
	pause  time.Duration
	shards []archive.Shard
}

func (s *session) newSnapshot(c *cluster) *snapshot {
	snap := &snapshot{cluster: c}
	snap.primaries, snap.control = c.primaries()
	for _, r := range snap.control {
		snap.streams = append(snap.streams, s.newRemote(r.ip, r.port))
	}
	return snap
}

func (s *snapshot) close() {
	for _, r := range s.streams {
		r.disconnect()
	}
}

func (s *snapshot) take(ctx context.Context, maxPause time.Duration) error {
	if _, err := describeShards(s.cluster.nodes, s.primaries); err != nil {
		return err
	}
	if err := onAll(s.control, func(i int, r *remote) error { return prepareSync(ctx, r, s.streams[i]) }); err != nil {
		return err
	}
	began := time.Now()
	defer func() {
		// If this fails, the pause expires by itself.
		_ = onAll(s.control, func(_ int, r *remote) error {
			_, err := r.call(context.WithoutCancel(ctx), maxPause, "CLIENT", "UNPAUSE")
			return err
		})
		s.pause = time.Since(began)
	}()
	paused, cancel := context.WithTimeout(ctx, maxPause)
	defer cancel()
	err := s.cut(paused, maxPause)
	if err != nil && expired(paused) && !expired(ctx) {
		return fmt.Errorf("the snapshots did not start within the --max-pause of %v: %w", maxPause, err)
	}
	return err
}

func (s *snapshot) cut(ctx context.Context, maxPause time.Duration) error {
	positions, selves := make([]string, len(s.control)), make([]*manage.Node, len(s.control))
	err := onAll(s.control, func(i int, r *remote) (err error) {
		if err = r.do(ctx, "CLIENT", "PAUSE", strconv.FormatInt(maxPause.Milliseconds(), 10), "WRITE"); err == nil {
			positions[i], err = startSync(ctx, s.streams[i])
		}
		return err
	})
	if err != nil {
		return err
	}
	s.time = time.Now().UTC()
	err = onAll(s.control, func(i int, r *remote) (err error) {
		selves[i], err = confirmPosition(ctx, r, positions[i])
		return err
	})
	if err == nil {
		s.shards, err = describeShards(s.cluster.nodes, selves)
	}
	return err
}

// prepareSync does all that can be done before writes are paused, and fails if the node could not start a snapshot at once.
func prepareSync(ctx context.Context, control, stream *remote) error {
	info, err := control.info(ctx, "INFO")
	if err != nil {
		return err
	}
	if info["rdb_bgsave_in_progress"] == "1" || info["aof_rewrite_in_progress"] == "1" {
		return errors.New("another snapshot is in progress")
	}
	if cmp.Or(info["paused_actions"], "none") != "none" {
		return errors.New("clients are already paused") // the backup would end that pause
	}
	status, err := control.status(ctx)
	if err != nil {
		return err
	}
	argv := []string{"REPLCONF", "rdb-only", "1"}
	if status.Protocol > 0 { // Redis and Valkey would delay a diskless sync by seconds
		argv = append(argv, "capa", "eof")
	}
	return stream.do(ctx, argv...)
}

// startSync returns the replication id and offset of the snapshot that r is about to receive.
func startSync(ctx context.Context, r *remote) (string, error) {
	conn := r.conn
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	err := cmp.Or(conn.Send("PSYNC", "?", "-1"), conn.Flush())
	var line []byte
	for err == nil && len(line) == 0 { // empty lines are keepalives
		line, err = conn.ReceiveLine()
	}
	if err != nil {
		return "", cmp.Or(ctx.Err(), err)
	}
	position, ok := strings.CutPrefix(string(line), "+FULLRESYNC ")
	if !ok {
		return "", resp.Error(strings.TrimPrefix(string(line), "-"))
	}
	return position, nil
}

// confirmPosition returns a primary's own line of CLUSTER NODES, provided that it still serves and is still at position.
func confirmPosition(ctx context.Context, r *remote, position string) (*manage.Node, error) {
	nodes, err := r.nodes(ctx)
	if err != nil {
		return nil, err
	}
	status, err := r.status(ctx)
	if err != nil {
		return nil, err
	}
	info, err := r.info(ctx, "INFO", "replication")
	switch me := myself(nodes); {
	case err != nil:
		return nil, err
	case me.Replica():
		return nil, errors.New("it is no longer a primary")
	case status.NotServing != "" && (!me.Slots.Empty() || len(me.Importing) > 0):
		return nil, errors.New("it is not serving: " + status.NotServing)
	case info["master_replid"]+" "+info["master_repl_offset"] != position:
		return nil, errors.New("its replication offset advanced during the pause")
	default:
		return me, nil
	}
}

// describeShards checks that primaries hold all data of the cluster with these members, each slot exactly once.
func describeShards(members []manage.Node, primaries []*manage.Node) (shards []archive.Shard, err error) {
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
			if !slices.ContainsFunc(primaries, func(p *manage.Node) bool { return p.ID == o.Peer }) {
				return nil, fmt.Errorf("slot %d is migrating to %s, which is not a reachable primary", o.Slot, o.Peer)
			}
		}
		shards = append(shards, archive.Shard{Node: n.ID, Addr: n.Addr(), Slots: archive.RangesOf(&n.Slots), Importing: archive.RangesOf(&importing)})
	}
	for i := range members {
		missing := members[i].Slots
		if missing.Subtract(&owned); !missing.Empty() {
			return nil, fmt.Errorf("slots %s of %s have no reachable primary", missing.Brief(), members[i].Addr())
		}
	}
	if owned.Empty() {
		return nil, errors.New("the cluster has no slots assigned")
	}
	return shards, nil
}
