package gather

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// errTooFewApprovals keeps a node from passing a change over the bus while it cannot reach the other client ports, which one of its
// clients could arrange.
var errTooFewApprovals = errors.New("no quorum of the voters answered on their client ports; nothing was changed")

// Approve returns an error if another node would not let the client log in and run cmd, which has no keys. Like a change of the shared
// state, it waits only for members that are online and not absent, and for at most nodeTimeout. Unless only absent members are
// missing, the nodes that have approved must be a quorum.
func Approve(ctx context.Context, c *endpoint.Client, cmd *command.Command, nodeTimeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	v, call := c.View(), endpoint.Call{Argv: words("PING"), AsNode: true, For: cmd, Idempotent: true}
	var approved atomic.Int64 // the weight of the voters
	var unanswered atomic.Bool
	_, err := each(v.Nodes, func(n topology.Node) (_ endpoint.Reply, refusal error) {
		ctx, cancel := c.UntilAbsent(limited, n.ID)
		defer cancel()
		answered := n.Myself
		if !answered {
			answered, refusal = approveOn(ctx, c, n.ID, call)
		}
		if i := slices.Index(v.Voters, n.ID); answered && i >= 0 {
			approved.Add(int64(v.VoterWeights[i]))
		} else if !answered && !errors.Is(context.Cause(ctx), endpoint.ErrAbsent) {
			unanswered.Store(true)
		}
		return nil, refusal
	})
	var total int64
	for _, weight := range v.VoterWeights {
		total += int64(weight)
	}
	if err = cmp.Or(err, ctx.Err()); err == nil && unanswered.Load() && 2*approved.Load() <= total {
		return errTooFewApprovals
	}
	return err
}

// approveOn reports whether the node has answered, and returns its refusal.
func approveOn(ctx context.Context, c *endpoint.Client, id bus.NodeID, call endpoint.Call) (answered bool, _ error) {
	for backoff := c.Backoff(); isOnline(c.View(), id); {
		reply, err := c.ToNode(ctx, id, call)
		if err == nil { // other error replies concern PING, and the node sends them only after it has accepted the client
			if refusal, _ := errors.AsType[resp.Error](reply.Err()); refusal.Code() == "NOAUTH" || refusal.Code() == "NOPERM" {
				return true, refusal
			}
			return true, nil
		}
		refusal := endpoint.Refusal(err)
		if deniesAccess(refusal) {
			return true, refusal
		} else if refusal != "" || backoff.Wait(ctx) != nil {
			break
		}
	}
	return false, nil
}

func isOnline(v *topology.View, id bus.NodeID) bool {
	i, member := v.Find(id)
	return member && !v.Nodes[i].Handshake && v.Nodes[i].Health == topology.Online
}

// deniesAccess reports whether a node refused a link because of its ACL. The refusal quotes the node's reply.
func deniesAccess(refusal resp.Error) bool {
	text := string(refusal)
	return strings.Contains(text, "NOAUTH") || strings.Contains(text, "WRONGPASS") || strings.Contains(text, "NOPERM")
}
