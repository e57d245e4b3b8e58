package members

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

const (
	// failoverAttempts is small because each attempt can pause the shard's writes.
	failoverAttempts = 3
	// handoverTimeout exceeds the five seconds after which the nodes abandon a handover.
	handoverTimeout = 7 * time.Second
	// slowDiskMs is the wait for its disk from which a replica is a worse choice than another.
	slowDiskMs = 2000
)

func waitsForDisk(v session.Vitals) bool { return v.Number("disk_wait_ms") >= slowDiskMs }

// handOverToAny hands a shard over to the replica first, or to another one if the disk of first turns out to hang. It returns the
// replica that it tried last.
func handOverToAny(ctx context.Context, s *session.Session, o *session.Observation, first *nodelist.Node) (*nodelist.Node, error) {
	err := requestPromotion(ctx, s, o, first, Handover, 1)
	if err == nil {
		return first, awaitPromotion(ctx, s, o, first)
	}
	if session.Expired(ctx) {
		return first, err
	}
	replica := first
	if now, err := s.Observe(ctx, o.Cluster); err == nil && waitsForDisk(now.Vitals[first.ID]) {
		if other := bestReplica(now, first.Primary); other != nil {
			o, replica = now, other
		}
	}
	if err := requestPromotion(ctx, s, o, replica, Handover, failoverAttempts-1); err != nil {
		return replica, err
	}
	return replica, awaitPromotion(ctx, s, o, replica)
}

// promote makes a replica the primary of its shard, and waits until the connected members agree.
func promote(ctx context.Context, s *session.Session, o *session.Observation, replica *nodelist.Node, mode FailoverMode) error {
	if err := requestPromotion(ctx, s, o, replica, mode, failoverAttempts); err != nil {
		return err
	}
	return awaitPromotion(ctx, s, o, replica)
}

// requestPromotion returns when the replica sees itself as the primary.
func requestPromotion(ctx context.Context, s *session.Session, o *session.Observation, replica *nodelist.Node, mode FailoverMode, attempts int) (err error) {
	r, promoted := o.Remotes[replica.ID], seenAsPrimary(replica)
	argv, timeout := []string{"CLUSTER", "FAILOVER"}, handoverTimeout
	if mode != Handover {
		argv, timeout = append(argv, string(mode)), failoverTimeout(ctx, o.Cluster)
	}
	for range attempts {
		if err := s.Run(ctx, r, argv...); err != nil && promoted(ctx, r) != nil {
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err = s.Await(attempt, "promoting "+replica.Addr(), []*session.Remote{r}, promoted)
		cancel()
		if err == nil || session.Expired(ctx) {
			break
		}
	}
	return err
}

func seenAsPrimary(replica *nodelist.Node) session.Condition {
	return inView(func(nodes []nodelist.Node) error {
		if n := manage.Find(nodes, replica.ID); n == nil || n.Replica() {
			return fmt.Errorf("it does not see %s as a primary", replica.Addr())
		}
		return nil
	})
}

// awaitPromotion waits until the connected members see replica as the primary. It does without those that cannot learn it, because
// they have failed meanwhile or their disks are stalled.
func awaitPromotion(ctx context.Context, s *session.Session, o *session.Observation, replica *nodelist.Node) error {
	var connected []*session.Remote
	ids := map[*session.Remote]string{}
	for id, r := range o.Remotes {
		if o.Up(id) && id != replica.ID {
			connected = append(connected, r)
			ids[r] = id
		}
	}
	promoted := o.Remotes[replica.ID]
	var asking sync.Mutex // the conditions run in parallel, and share the connection to the new primary
	excused := func(ctx context.Context, id string) bool {
		asking.Lock()
		defer asking.Unlock()
		nodes, _ := promoted.Nodes(ctx)
		if n := manage.Find(nodes, id); n != nil && n.Has("fail") {
			return true
		}
		info, _ := promoted.Info(ctx, "CLUSTER", "INFO")
		return slices.Contains(health.ParseReport(info).StalledDisks, id)
	}
	return s.Await(ctx, "waiting for agreement", connected, func(ctx context.Context, r *session.Remote) error {
		err := seenAsPrimary(replica)(ctx, r)
		if err == nil {
			err = failedOver(replica.Primary)(ctx, r)
		}
		if err != nil && excused(ctx, ids[r]) {
			return nil
		}
		return err
	})
}
