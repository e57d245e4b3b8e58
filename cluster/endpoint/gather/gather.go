// Package gather runs the commands without keys of an endpoint client on all shards or all nodes, and merges the replies. A command
// fails rather than covers a part. The package knows the other nodes only through their commands.
package gather

import (
	"context"
	"errors"
	"sync"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	errSlotsMoving resp.Error = "CLUSTERDOWN The shards did not agree on the owners of all slots within cluster-endpoint-retry-timeout"
	errMalformed   resp.Error = "ERR Another node sent an unexpected reply"
)

// Register adds the handlers to an endpoint. strict says that a failover loses no acknowledged write. flushed follows a flush of
// database 0.
func Register(e *endpoint.Endpoint, view func() *topology.View, flushed func(context.Context) error, groups GroupCommits) {
	all := handlers{
		{Place: dist.AnyShard, Merge: dist.Same}:              onAnyShard,
		{Place: dist.AllSlots, Merge: dist.Same}:              afterFlush(flushed).flush,
		{Place: dist.AllSlots, Merge: dist.Sum}:               dbSize,
		{Place: dist.AllSlots, Merge: dist.Union}:             groups.keys,
		{Place: dist.AllSlots, Merge: dist.Random}:            randomKey,
		{Place: dist.AllSlots, Merge: dist.Cursor}:            groups.scan,
		{Place: dist.Primaries, Merge: dist.Same}:             logReset,
		{Place: dist.Primaries, Merge: dist.Sum}:              logLen,
		{Place: dist.Primaries, Merge: dist.Newest}:           logGet,
		{Place: dist.Primaries, Merge: dist.Info}:             info,
		{Place: dist.Primaries, Merge: dist.MinEach}:          scriptExists,
		{Place: dist.Primaries, Merge: dist.AnySuccess}:       firstSuccess,
		{Place: dist.PresentNodes, Merge: dist.RunningScript}: functionStats,
		{Place: dist.AllNodes, Merge: dist.Same}:              everywhere,
		{Place: dist.PresentNodes, Merge: dist.Same}:          onPresentNodes,
		{Place: dist.PresentNodes, Merge: dist.AnySuccess}:    kill,
		{Place: dist.PresentNodes, Merge: dist.Union}:         channels,
		{Place: dist.PresentNodes, Merge: dist.SumByName}:     numSub,
		{Place: dist.PresentNodes, Merge: dist.PatternCount}:  numPat,
		{Place: dist.EntryNodes, Merge: dist.ClientLines}:     listClients,
		{Place: dist.EntryNodes, Merge: dist.ClientsKilled}:   killClients,
		{Place: dist.EntryNodes, Merge: dist.Sum}:             unblockClient,
	}
	for strategy, h := range all {
		e.Handle(strategy, h)
	}
	e.Handle(endpoint.Strategy{Place: dist.WrittenShards, Merge: dist.Min}, waiter{endpoint.Reply(":0\r\n")}.wait)
	e.Handle(endpoint.Strategy{Place: dist.WrittenShards, Merge: dist.MinEach}, waiter{endpoint.Reply("*2\r\n:0\r\n:0\r\n")}.wait)
	e.Intercept(func(u *endpoint.Unit) endpoint.Handler { return all.forTransaction(u, view().Size) })
}

type handlers map[endpoint.Strategy]endpoint.Handler

// forTransaction takes over a transaction of only these commands, unless the only shard can run it atomically. Some clients wrap
// every pipeline in MULTI.
func (all handlers) forTransaction(u *endpoint.Unit, shards int) endpoint.Handler {
	needed := shards > 1
	for _, c := range u.Commands {
		if all[endpoint.StrategyOf(c.Cmd)] == nil {
			return nil
		}
		needed = needed || !onePrimaryAnswers(c.Cmd.Dist)
	}
	if !needed || len(u.Commands) == 0 || len(u.Watches) > 0 {
		return nil
	}
	return all.inTurn
}

// onePrimaryAnswers reports whether the primary of the only shard gives the same reply as the command's handler.
func onePrimaryAnswers(d dist.Spec) bool {
	return d.Place == dist.AllSlots || d.Place == dist.AnyShard || d.Merge == dist.RunningScript ||
		d.Place == dist.Primaries && d.Merge == dist.AnySuccess
}

func (all handlers) inTurn(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	out.Array(len(u.Commands))
	for i, next := range u.Commands {
		mark := out.Len()
		err := all[endpoint.StrategyOf(next.Cmd)](ctx, c, &endpoint.Unit{Commands: u.Commands[i : i+1]}, out)
		if refusal, ok := errors.AsType[resp.Error](err); ok {
			out.Truncate(mark)
			out.Error(refusal)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func words(argv ...string) (out [][]byte) {
	for _, word := range argv {
		out = append(out, []byte(word))
	}
	return out
}

// each calls send for all targets concurrently. It returns the replies, or else an error, which may be an error reply. An unknown
// outcome takes precedence over other errors, and those over NOTBUSY.
func each[T any](targets []T, send func(T) (endpoint.Reply, error)) ([]endpoint.Reply, error) {
	replies, errs := make([]endpoint.Reply, len(targets)), make([]error, len(targets))
	var wg sync.WaitGroup
	for i, target := range targets {
		wg.Go(func() {
			replies[i], errs[i] = send(target)
			if errs[i] == nil {
				errs[i] = replies[i].Err()
			}
		})
	}
	wg.Wait()
	var worst error
	for _, err := range errs {
		if err != nil && (worst == nil || errors.Is(worst, resp.ErrNotBusy)) || errors.Is(err, endpoint.ErrOutcomeUnknown) {
			worst = err
		}
	}
	return replies, worst
}

func toShards(ctx context.Context, c *endpoint.Client, shards []endpoint.Shard, call endpoint.Call) ([]endpoint.Reply, error) {
	return each(shards, func(s endpoint.Shard) (endpoint.Reply, error) { return c.ToSlot(ctx, s.Slot, call) })
}

// onPrimaries runs an idempotent call on every shard.
func onPrimaries(ctx context.Context, c *endpoint.Client, call endpoint.Call) ([]endpoint.Reply, error) {
	shards, err := c.Shards()
	if err != nil {
		return nil, err
	}
	call.Idempotent = true
	return toShards(ctx, c, shards, call)
}

// sum adds integer replies.
func sum(replies []endpoint.Reply) (n int64) {
	for _, reply := range replies {
		n += reply.Value().Int
	}
	return n
}

// coverage is the replies of all shards to CLUSTER LOCALSTATE SLOTS.
type coverage struct {
	replies string
	// exact says that each slot is visible on exactly one shard.
	exact bool
	// open says that a slot is being migrated key by key, or that the key groups are changing.
	open bool
}

func coverageOf(ctx context.Context, c *endpoint.Client, shards []endpoint.Shard) (cov coverage, err error) {
	call := endpoint.Call{Argv: words("CLUSTER", "LOCALSTATE", "SLOTS"), AsNode: true, Idempotent: true, Proto: resp.RESP2}
	replies, err := toShards(ctx, c, shards, call)
	if err != nil {
		return cov, err
	}
	var all slot.Set
	count := 0
	for _, reply := range replies {
		cov.replies += string(reply)
		fields := reply.Value().Elems
		if len(fields) < 2 || len(fields)%2 != 0 {
			return cov, errMalformed
		}
		cov.open = cov.open || fields[1].Int != 0
		for ranges := fields[2:]; len(ranges) > 0; ranges = ranges[2:] {
			first, last := ranges[0].Int, ranges[1].Int
			if first < 0 || first > last || last >= slot.Count {
				return cov, errMalformed
			}
			set := slot.SetOf(slot.Range{First: slot.Slot(first), Last: slot.Slot(last)})
			all.Union(&set)
			count += int(last - first + 1)
		}
	}
	cov.exact = count == slot.Count && all.Len() == slot.Count
	return cov, nil
}

// overAllSlots runs a call on every shard, and repeats that until no slot has changed its owner meanwhile. It sends nothing before
// all shards have answered.
//
// passesIfOpen is how often the call runs while a slot is migrated key by key. A key can then be missed by both shards, but not in two
// passes. The replies of all passes are returned.
func overAllSlots(ctx context.Context, c *endpoint.Client, call endpoint.Call, passesIfOpen int) (replies []endpoint.Reply, err error) {
	err = untilSettled(ctx, c, func() (settled bool, err error) {
		replies, err = tryAllSlots(ctx, c, call, passesIfOpen)
		return replies != nil, err
	})
	return replies, err
}

// untilSettled repeats an attempt until it fails or reports that nothing has moved meanwhile.
func untilSettled(ctx context.Context, c *endpoint.Client, attempt func() (settled bool, _ error)) error {
	for backoff := c.Backoff(); ; {
		if settled, err := attempt(); err != nil || settled {
			return err
		}
		if err := backoff.Wait(ctx); ctx.Err() != nil {
			return err
		} else if err != nil {
			return errSlotsMoving
		}
	}
}

// tryAllSlots returns no replies if slots have moved.
func tryAllSlots(ctx context.Context, c *endpoint.Client, call endpoint.Call, passesIfOpen int) (replies []endpoint.Reply, err error) {
	settled, err := withCoverage(ctx, c, func(shards []endpoint.Shard, open bool) error {
		passes := 1
		if open {
			passes = passesIfOpen
		}
		for range passes {
			pass, err := toShards(ctx, c, shards, call)
			if err != nil {
				return err
			}
			replies = append(replies, pass...)
		}
		return nil
	})
	if !settled {
		return nil, err
	}
	return replies, nil
}

// withCoverage calls run if the shards cover each slot once, and reports whether their coverage was still the same afterwards.
func withCoverage(ctx context.Context, c *endpoint.Client, run func(shards []endpoint.Shard, open bool) error) (settled bool, _ error) {
	shards, err := c.Shards()
	if err != nil {
		return false, err
	}
	before, err := coverageOf(ctx, c, shards)
	if err != nil || !before.exact {
		return false, err
	}
	if err = run(shards, before.open); err != nil {
		return false, err
	}
	after, err := coverageOf(ctx, c, shards)
	return err == nil && after == before, err
}

// isDown reports whether the cluster does without a node. Without a quorum, this node may be the one that is cut off.
func isDown(v *topology.View, n *topology.Node) bool {
	return n.Handshake || n.Health != topology.Online && v.HasQuorum
}

// onNode retries an idempotent call until the node answers. It returns no reply once the node is found to be down.
func onNode(ctx context.Context, c *endpoint.Client, id bus.NodeID, call endpoint.Call) (endpoint.Reply, error) {
	for backoff := c.Backoff(); ; {
		v := c.View()
		if i, member := v.Find(id); !member || i != v.Me && isDown(v, &v.Nodes[i]) {
			return nil, nil
		}
		reply, err := c.ToNode(ctx, id, call)
		if err == nil || ctx.Err() != nil {
			return reply, err
		}
		if refusal := endpoint.Refusal(err); refusal != "" {
			return nil, refusal
		} else if backoff.Wait(ctx) != nil {
			return nil, resp.Errorf("CLUSTERDOWN Node %s did not answer: %v", id, err)
		}
	}
}

// onAllNodes runs an idempotent call on every node that is up and not absent. It also returns the replies if one is an error.
func onAllNodes(ctx context.Context, c *endpoint.Client, call endpoint.Call) ([]endpoint.Reply, error) {
	call.Idempotent = true
	return answered(each(c.View().Nodes, func(n topology.Node) (endpoint.Reply, error) { return onPresentNode(ctx, c, n.ID, call) }))
}

// sendFunc is onNode or onPresentNode.
type sendFunc func(context.Context, *endpoint.Client, bus.NodeID, endpoint.Call) (endpoint.Reply, error)

// onPresentNode is onNode, but also does without an absent node.
func onPresentNode(ctx context.Context, c *endpoint.Client, id bus.NodeID, call endpoint.Call) (endpoint.Reply, error) {
	ctx, cancel := c.UntilAbsent(ctx, id)
	defer cancel()
	reply, err := onNode(ctx, c, id, call)
	if errors.Is(context.Cause(ctx), endpoint.ErrAbsent) {
		err = nil
	}
	return reply, err
}

// answered drops the nodes that gave no reply.
func answered(all []endpoint.Reply, err error) (replies []endpoint.Reply, _ error) {
	for _, reply := range all {
		if reply != nil {
			replies = append(replies, reply)
		}
	}
	if err == nil && len(replies) == 0 {
		err = resp.ErrClusterDown
	}
	return replies, err
}

// everywhere runs a command that has the same reply on every node. It waits for an absent node, because nothing would repeat the
// command there, and a revoked user, for example, would remain.
func everywhere(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	call := u.Call()
	call.Idempotent = true
	replies, err := answered(each(c.View().Nodes, func(n topology.Node) (endpoint.Reply, error) { return onNode(ctx, c, n.ID, call) }))
	if err == nil {
		out.Raw(replies[0])
	}
	return err
}

// onPresentNodes is everywhere for a command that an absent node can miss without harm.
func onPresentNodes(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, err := onAllNodes(ctx, c, u.Call())
	if err == nil {
		out.Raw(replies[0])
	}
	return err
}

// onAnyShard asks the owner of slot 0, so that successive calls see the same shard.
func onAnyShard(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	reply, err := c.ToSlot(ctx, 0, u.Call())
	out.Raw(reply)
	return err
}

// firstSuccess fails only if the command fails on every primary.
func firstSuccess(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, err := onPrimaries(ctx, c, u.Call())
	for _, reply := range replies {
		if reply != nil && reply.Err() == nil {
			out.Raw(reply)
			return nil
		}
	}
	return err
}
