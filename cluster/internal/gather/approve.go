package gather

import (
	"context"
	"errors"

	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// Approve returns an error unless every other node that is present would let the client log in and run cmd, which has no keys.
func Approve(ctx context.Context, c *endpoint.Client, cmd *command.Command) error {
	call := endpoint.Call{Argv: words("PING"), AsNode: true, For: cmd, Idempotent: true}
	_, err := each(c.View().Nodes, func(n topology.Node) (endpoint.Reply, error) {
		if n.Myself {
			return nil, nil
		}
		reply, err := onPresentNode(ctx, c, n.ID, call)
		if refusal, _ := errors.AsType[resp.Error](reply.Err()); refusal.Code() == "NOAUTH" || refusal.Code() == "NOPERM" {
			return reply, nil
		}
		return nil, err // other error replies concern PING, and the node sends them only after it has accepted the client
	})
	return err
}
