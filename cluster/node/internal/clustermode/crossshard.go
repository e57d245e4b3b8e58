package clustermode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/endpoint/census"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/crossshard"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/plan"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/shard/keygroup/registry"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/slot"
)

// This file connects cross-shard transactions to the node and its endpoint.

// crossShardNode implements crossshard.Node.
type crossShardNode struct {
	cfg      *config.Config
	agent    *clusterAgent
	commits  *commit.Tracker
	journal  *journal.Stream
	aof      *persist.AOF
	scripts  *lua.Engine
	endpoint *endpoint.Endpoint
}

func (c *crossShardNode) Settings() crossshard.Settings {
	v := c.cfg.Now()
	e := endpointSettings(v)
	return crossshard.Settings{
		NodeTimeout: NodeTimeout(v), RetryFor: e.RetryFor, Strict: e.Strict,
		MaxBytes: v.ClusterCrossShardMaxSize, Split: v.ClusterCrossShardSplit,
	}
}

func (c *crossShardNode) View() *topology.View { return c.agent.View() }
func (c *crossShardNode) Waits() bool          { return host.IsStrict(c.cfg.Now()) || c.commits.Fsync() }

func (c *crossShardNode) ShardLost(s slot.Slot) bool { return c.endpoint.ShardLost(s) }

func (c *crossShardNode) Leased() bool { return c.agent.leased() }

func (c *crossShardNode) Route(slots ...slot.Slot) (v command.Verdict, last slot.Slot) {
	now := int64(agent.BootTime())
	for _, last = range slots {
		v = c.agent.Route(command.RouteQuery{Slot: last, Write: true, Mono: now})
		if v.Kind != command.Local {
			break
		}
	}
	return v, last
}

func (c *crossShardNode) Syncs() bool { return c.aof.SyncsPeriodically() }

func (c *crossShardNode) Commit(ctx context.Context, d txn.Durability) error {
	level := commit.Committed
	if d != txn.Visible {
		level |= commit.Written
	}
	if d != txn.Synced {
		return c.commits.Wait(ctx, level)
	}
	synced := commit.Goal{Level: commit.Synced, Offset: c.journal.Offset()}
	c.aof.SyncSoon()
	if err := c.commits.Wait(ctx, level); err != nil {
		return err
	}
	if err := c.commits.WaitFor(ctx, synced); !errors.Is(err, commit.ErrNoAOF) { // the AOF may have been turned off meanwhile
		return err
	}
	return nil
}

func (c *crossShardNode) Committed() bool {
	return c.commits.Reached(commit.Committed | commit.Written)
}

func (c *crossShardNode) Script(digest string) []byte {
	if s := c.scripts.Find([]byte(digest)); s != nil {
		return []byte(s.Body)
	}
	return nil
}

func (c *crossShardNode) Library(function string) []byte {
	if f := c.scripts.Libraries().Function([]byte(function)); f != nil {
		return []byte(f.Library.Code)
	}
	return nil
}

func (c *crossShardNode) Send(ctx context.Context, to bus.NodeID, argv [][]byte) crossshard.Delivery {
	return delivery(c.endpoint.NodeClient().ToNode(ctx, to, stepCall(argv)))
}

func (c *crossShardNode) Begin(to bus.NodeID, argv [][]byte, timeout time.Duration, done func(crossshard.Delivery)) {
	c.endpoint.Begin(to, argv, timeout, func(reply endpoint.Reply, err error) { done(delivery(reply, err)) })
}

func stepCall(argv [][]byte) endpoint.Call {
	return endpoint.Call{Argv: argv, AsNode: true, Dedicated: true}
}

func delivery(reply endpoint.Reply, err error) crossshard.Delivery {
	_, notRun := errors.AsType[*endpoint.NotRunError](err)
	return crossshard.Delivery{Reply: reply, NotRun: notRun, Refusal: endpoint.Refusal(err)}
}

// crossShardFindings reports a prepared transaction that has outlasted a failover of its home.
func (c *Mode) crossShardFindings() []health.Finding {
	status := c.crossShard.Status()
	age := status.OldestPrepared()
	if age < 2*NodeTimeout(c.Config.Now()) {
		return nil
	}
	return []health.Finding{{
		Code: "transaction-unresolved", Severity: health.Degraded,
		Summary: fmt.Sprintf("prepared cross-shard transactions block their slots: %d, the oldest for %v", len(status.Prepared), age.Round(time.Second)),
		Advice:  "Start the home shard. If it is lost, list them with CLUSTER TRANSACTIONS and end each with CLUSTER RESOLVE.",
	}}
}

// durabilityFindings warns that the shards' snapshots, which are from different times, could each hold a part of a transaction.
func (c *Mode) durabilityFindings() []health.Finding {
	if c.Config.Now().AppendOnly || !c.crossShard.HasWritten() {
		return nil
	}
	return []health.Finding{{
		Code: "cross-shard-writes-without-aof", Severity: health.Warning, ClusterWide: true,
		Summary: "cross-shard writes run without an AOF, so an outage of all nodes of a shard can leave a transaction half applied",
		Advice:  "Run CONFIG SET appendonly yes on the endpoint. For a cache, set cluster-cross-shard-split yes instead.",
	}}
}

// crossSlotHandler is the endpoint's handler of units that span slots.
type crossSlotHandler struct {
	service *crossshard.Service
	users   *acl.List
	census  *census.Census
	advisor *registry.Advisor
	log     *logging.Log
	slowlog *observe.Slowlog
}

// costlyCopyBytes is the size from which the copies of a script take more time than the rest of its transaction.
const costlyCopyBytes = 64 << 10

// adviseGroup names the key group for a script that has copied large values, or has failed for their size. It returns the error for
// the client.
func (h crossSlotHandler) adviseGroup(r *plan.Request, took time.Duration, err error) error {
	refusal, _ := errors.AsType[resp.Error](err)
	tooLarge := strings.HasSuffix(string(refusal), string(plan.ErrTooLarge))
	if !tooLarge && r.CopiedBytes < costlyCopyBytes {
		return err
	}
	script, found := r.ScriptAcrossSlots()
	if !found {
		return err
	}
	name, keys := script.Script()
	line, first := h.advisor.NoteCostly(name, keys)
	if first {
		h.log.Warn("The script {script} has keys in several slots, and copies large values on every call.{advice}",
			zap.String("script", name), zap.String("advice", keygroup.Advice(line)))
	}
	if h.slowlog.Slow(took.Microseconds()) || first && h.slowlog.Slower() >= 0 {
		note := "(copies its keys)"
		if line != "" {
			note = "(copies its keys; KEYGROUP ADD " + line + ")"
		}
		argv := append(slices.Clip(script.Argv[:min(len(script.Argv), 8)]), []byte(note))
		h.slowlog.Add(time.Now().Unix(), took.Microseconds(), argv, "", "")
	}
	if tooLarge {
		return refusal + "." + resp.Error(keygroup.Advice(line))
	}
	return err
}

func (h crossSlotHandler) serve(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	r := &crossshard.Request{Request: plan.Request{Multi: u.Multi, User: c.User(), Login: c.Login(), Proto: c.Proto(), Reader: c.IsReader()}, Client: c}
	r.Scripts, r.RunOnEntry = c.Scripts(u), func(i int) []byte { return c.RunAlone(ctx, u.Commands[i]) }
	r.Caller = scriptCaller{h.census, h.users, r.User}
	r.Advise = h.advisor.AdviseScript
	r.Commands = make([]plan.Command, 0, len(u.Commands))
	for _, cmd := range u.Commands {
		r.Commands = append(r.Commands, plan.Command{Cmd: cmd.Cmd, Argv: cmd.Argv, DB: cmd.DB})
	}
	if exec := u.Conditional; exec != nil {
		r.Conditional = &plan.Command{Cmd: exec.Cmd, Argv: exec.Argv, DB: exec.DB}
	}
	for _, w := range u.Watches {
		r.Watches = append(r.Watches, crossshard.Watch{Slot: w.Slot, Node: w.Link.Node(), Send: func(ctx context.Context, argv [][]byte) crossshard.Delivery {
			return delivery(w.Link.Do(ctx, stepCall(argv)))
		}})
	}
	began := time.Now()
	reply, err := h.service.Serve(ctx, r)
	if errors.Is(err, crossshard.ErrWatchLost) {
		err = endpoint.ErrWatchLost
	}
	if r.MayHaveMovedValue {
		h.advisor.NoteCrossing(r.Signature())
	}
	err = h.adviseGroup(&r.Request, time.Since(began), err)
	c.LogDenials(r.Denied)
	out.Raw(reply)
	c.Untracked(u)
	return err
}

// scriptCaller implements plan.Caller.
type scriptCaller struct {
	*census.Census
	users *acl.List
	name  string
}

func (c scriptCaller) Account() *acl.Account {
	permissions := "nocommands"
	if account := c.users.Get(c.name); account != nil {
		if u := account.User(); u != nil {
			permissions = u.Permissions()
		}
	}
	return c.users.Detached(c.name, permissions)
}
