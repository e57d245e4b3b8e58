package gather

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// Approve returns an error if another node would not let the client log in and run cmd, which has no keys. A node that does not
// answer cannot refuse. Like a change of the shared state, Approve waits only for members that are online and not absent, and for
// at most nodeTimeout.
func Approve(ctx context.Context, c *endpoint.Client, cmd *command.Command, nodeTimeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	call := endpoint.Call{Argv: words("PING"), AsNode: true, For: cmd, Idempotent: true}
	_, err := each(c.View().Nodes, func(n topology.Node) (endpoint.Reply, error) {
		if n.Myself {
			return nil, nil
		}
		return nil, approveOn(limited, c, n.ID, call)
	})
	return cmp.Or(err, ctx.Err())
}

// approveOn returns the node's refusal, or nil.
func approveOn(ctx context.Context, c *endpoint.Client, id bus.NodeID, call endpoint.Call) error {
	ctx, cancel := c.UntilAbsent(ctx, id)
	defer cancel()
	for backoff := c.Backoff(); isOnline(c.View(), id); {
		reply, err := c.ToNode(ctx, id, call)
		if err == nil { // other error replies concern PING, and the node sends them only after it has accepted the client
			if refusal, _ := errors.AsType[resp.Error](reply.Err()); refusal.Code() == "NOAUTH" || refusal.Code() == "NOPERM" {
				return refusal
			}
			break
		}
		refusal := endpoint.Refusal(err)
		if deniesAccess(refusal) {
			return refusal
		} else if refusal != "" || backoff.Wait(ctx) != nil {
			break
		}
	}
	return nil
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
