package gather

import (
	"context"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/resp"
)

// A subscriber can be on any node, including a replica.

// union returns the distinct strings of array replies.
func union(replies []endpoint.Reply) map[string]bool {
	names := map[string]bool{}
	for _, reply := range replies {
		for _, e := range reply.Value().Elems {
			names[string(e.Str)] = true
		}
	}
	return names
}

func channels(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, err := onAllNodes(ctx, c, u.Call())
	writeSet(out, union(replies))
	return err
}

func numPat(ctx context.Context, c *endpoint.Client, _ *endpoint.Unit, out *resp.Writer) error {
	replies, err := onAllNodes(ctx, c, endpoint.Call{Argv: words("CLUSTER", "LOCALSTATE", "PATTERNS"), AsNode: true})
	out.Int(int64(len(union(replies))))
	return err
}

func numSub(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, err := onAllNodes(ctx, c, u.Call())
	if err != nil {
		return err
	}
	names := u.Commands[0].Argv[2:]
	counts := make([]int64, len(names))
	for _, reply := range replies {
		pairs := reply.Value().Elems
		if len(pairs) != 2*len(names) {
			return errMalformed
		}
		for i := range counts {
			counts[i] += pairs[2*i+1].Int
		}
	}
	out.Array(2 * len(names))
	for i, name := range names {
		out.Bulk(name)
		out.Int(counts[i])
	}
	return nil
}
