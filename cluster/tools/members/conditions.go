package members

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// inView makes a condition of a test on a node's CLUSTER NODES reply.
func inView(test func(nodes []nodelist.Node) error) session.Condition {
	return func(ctx context.Context, r *session.Remote) error {
		nodes, err := r.Nodes(ctx)
		if err != nil {
			return err
		}
		return test(nodes)
	}
}

// introduced sends CLUSTER MEET to a node for as long as it knows no other. One MEET is not
// enough, because a node abandons a handshake after its node timeout.
func introduced(seed *session.Remote, busPort int) session.Condition {
	return func(ctx context.Context, r *session.Remote) error {
		nodes, err := r.Nodes(ctx)
		if err != nil || len(nodes) > 1 || r == seed {
			return err
		}
		return r.Do(ctx, meetCommand(seed, busPort)...)
	}
}

func meetCommand(seed *session.Remote, busPort int) []string {
	return []string{"CLUSTER", "MEET", seed.IP, strconv.Itoa(seed.Port), strconv.Itoa(busPort)}
}

// connectedTo holds on a node that has a bus connection to each of peers.
func connectedTo(peers []manage.Fact) session.Condition {
	return inView(func(nodes []nodelist.Node) error {
		for _, peer := range peers {
			switch n := manage.Find(nodes, peer.ID); {
			case n == nil:
				return fmt.Errorf("it does not know %s", peer.Addr)
			case n.Has("handshake"):
				return fmt.Errorf("it is still in handshake with %s", peer.Addr)
			case !n.Linked:
				return fmt.Errorf("it has no bus connection to %s", peer.Addr)
			}
		}
		return nil
	})
}

// seesReplicas holds on a node that sees the given assignment, from replica id to primary id.
func seesReplicas(primaryOf map[string]string) session.Condition {
	return inView(func(nodes []nodelist.Node) error {
		for i := range nodes {
			if want, ok := primaryOf[nodes[i].ID]; ok && nodes[i].Primary != want {
				return fmt.Errorf("it does not see %s as a replica of %s", nodes[i].Addr(), want)
			}
		}
		return nil
	})
}

// synchronized holds on a replica that is connected and in the in-sync set, and on a primary.
func synchronized(ctx context.Context, r *session.Remote) error {
	nodes, err := r.Nodes(ctx)
	if err != nil || !session.Myself(nodes).Replica() {
		return err
	}
	info, err := r.Info(ctx, "INFO", "replication")
	if err != nil {
		return err
	}
	if session.Vitals(info).LinkUp() {
		if primary := manage.Find(nodes, session.Myself(nodes).Primary); primary == nil || primary.Slots.Empty() {
			return nil
		}
		return joinedSet(ctx, r)
	}
	more, _ := r.Info(ctx, "INFO", "health") // only for the reason
	maps.Copy(info, more)
	switch report := health.ParseReport(info); {
	case report.LoginRefused():
		return session.Permanent(fmt.Errorf("its primary refuses its login (%s); set masterauth, and masteruser if needed, on this node", report.LinkError))
	case report.LinkError != "":
		return fmt.Errorf("it has not synchronized with its primary: %s", report.LinkError)
	case !report.Syncing:
		return errors.New("it has not synchronized with its primary; check its log and its masterauth")
	}
	return errors.New("it has not synchronized with its primary")
}

// joinedSet holds on a member of the in-sync set. It also holds while there is no set, or no quorum to change it.
func joinedSet(ctx context.Context, r *session.Remote) error {
	info, err := r.Info(ctx, "CLUSTER", "INFO")
	if err == nil && info["in_sync_member"] == "0" && info["shard_epoch"] != "0" && !manage.ParseStatus(info).QuorumLost {
		return errors.New("it is not in its shard's in-sync set yet")
	}
	return err
}

// ready holds on a node that serves requests and is prepared for a failover.
func ready(ctx context.Context, r *session.Remote) error {
	status, err := r.Status(ctx)
	if err != nil {
		return err
	}
	return inView(status.Ready)(ctx, r)
}

// forgot sends CLUSTER FORGET for each of ids that a node still knows.
func forgot(ids ...string) session.Condition {
	return func(ctx context.Context, r *session.Remote) error {
		nodes, err := r.Nodes(ctx)
		for _, id := range ids {
			if n := manage.Find(nodes, id); n != nil {
				err = fmt.Errorf("it still knows %s", n.Addr())
				if refused := r.Do(ctx, "CLUSTER", "FORGET", id); refused != nil {
					err = fmt.Errorf("CLUSTER FORGET: %w", refused)
				}
			}
		}
		return err
	}
}

// voteReleased holds once id is not a voter. It also holds without a quorum, when the voters
// cannot change.
func voteReleased(id string) session.Condition {
	return func(ctx context.Context, r *session.Remote) error {
		status, err := r.Status(ctx)
		if err == nil && !status.QuorumLost && slices.Contains(status.Voters, id) {
			return fmt.Errorf("it still counts %s as a voter", id)
		}
		return err
	}
}

// failedOver holds on a node that sees no slots on any of ids.
func failedOver(ids ...string) session.Condition {
	return inView(func(nodes []nodelist.Node) error {
		for _, id := range ids {
			if n := manage.Find(nodes, id); n != nil && !n.Slots.Empty() {
				return fmt.Errorf("no replica has taken over slots %s from %s", n.Slots.Brief(), n.Addr())
			}
		}
		return nil
	})
}
