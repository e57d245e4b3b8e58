package gather

import (
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/resp"
)

// scriptExists reports the scripts that every shard has.
func scriptExists(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	call := u.Call()
	replies, err := onPrimaries(ctx, c, call)
	if err != nil {
		return err
	}
	missing := make([]bool, len(call.Argv)-2)
	for _, reply := range replies {
		found := reply.Value().Elems
		for i := range missing {
			missing[i] = missing[i] || i >= len(found) || found[i].Int == 0
		}
	}
	out.Array(len(missing))
	for _, m := range missing {
		if m {
			out.Int(0)
		} else {
			out.Int(1)
		}
	}
	return nil
}

// kill succeeds if it stops a script on any node. It replies NOTBUSY only if no node runs one.
func kill(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	call := u.Call()
	call.Dedicated = true // a shared link may be waiting for the script
	replies, err := onAllNodes(ctx, c, call)
	if !slices.ContainsFunc(replies, func(r endpoint.Reply) bool { return r.Err() == nil }) {
		return err
	}
	out.OK()
	return nil
}

// functionStats prefers the reply of a node that is running a function. It ignores a node that refuses, such as one that is loading.
func functionStats(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	call := u.Call()
	call.Dedicated = true // a shared link may be waiting for the function
	replies, err := onAllNodes(ctx, c, call)
	replies = slices.DeleteFunc(replies, func(r endpoint.Reply) bool { return r.Err() != nil })
	if len(replies) == 0 {
		return err
	}
	busy := slices.IndexFunc(replies, func(r endpoint.Reply) bool {
		running, found := r.Value().Get("running_script")
		return found && !running.IsNull()
	})
	if busy < 0 { // a spare or a lagging replica may lack libraries
		return onAnyShard(ctx, c, u, out)
	}
	out.Raw(replies[busy])
	return nil
}

// Libraries returns the names of the function libraries of all shards.
func Libraries(ctx context.Context, c *endpoint.Client) (names []string, err error) {
	shards, err := c.Shards()
	if err != nil {
		return nil, err
	}
	replies, err := toShards(ctx, c, shards, endpoint.Call{Argv: words("FUNCTION", "LIST"), AsNode: true, Idempotent: true, Proto: resp.RESP3})
	if err != nil {
		return nil, err
	}
	for _, reply := range replies {
		for _, library := range reply.Value().Elems {
			name, _ := library.Get("library_name")
			names = append(names, name.Text())
		}
	}
	return names, nil
}
