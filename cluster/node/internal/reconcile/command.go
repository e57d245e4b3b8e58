package reconcile

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// maxLease bounds STOPPING and HOLD, in seconds.
const maxLease = 24 * 60 * 60

// declarationNumbers is the number of arguments of SET and ADOPT before the IDs of retiring nodes.
const declarationNumbers = 5

// Commands returns CLUSTER SHAPE. r is nil outside cluster mode.
func Commands(r *Reconciler) []command.Command {
	return []command.Command{{
		Container: "CLUSTER", Name: "SHAPE", Since: "7.2.0", Group: command.Cluster, Arity: -3,
		Audit: command.Audit{
			Objects: []command.AuditObject{command.AuditIdentifiers},
			Actions: map[string]command.AuditKind{"HOLD": command.AuditRoutine},
			Probe:   []string{"invalid"},
		},
		Flags: command.Admin | command.NoScript | command.NoMulti | command.Stale | command.Loading,
		Args:  "(action=SET|ADOPT|PAUSE|RESUME|HOLD|STOPPING|LEAVING) [number:int]... [node-id]...", Reply: "OK",
		Doc: command.Doc{Summary: "Changes the declared shape of a self-forming cluster. Only in Sextant.", Complexity: "O(n) for n bytes of shared state"},
		Run: r.serve,
	}}
}

func (r *Reconciler) serve(c *command.Ctx) {
	if r == nil {
		c.Fail(resp.ErrClusterDisabled)
		return
	}
	var numbers []int64
	var nodes []string
	for _, word := range c.Argv[3:] {
		if len(numbers) == declarationNumbers {
			nodes = append(nodes, string(word))
			continue
		}
		n, err := strconv.ParseUint(string(word), 10, 63)
		if err != nil {
			c.Fail(resp.ErrSyntax)
			return
		}
		numbers = append(numbers, int64(n))
	}
	edit, refusal := r.request(strings.ToUpper(string(c.Argv[2])), numbers, nodes)
	switch {
	case refusal != "":
		c.Fail(refusal)
	case edit == nil:
		c.Out.OK()
	default:
		approve, ticket := r.deps.Approval(c), c.Park(command.Park{})
		r.deps.Spawn(func() {
			if refusal := approve(context.Background()); refusal != "" {
				ticket.Finish(func(w *resp.Writer) { w.Error(refusal) })
				return
			}
			outcome := r.deps.Shared().Change(context.Background(), edit.Apply)
			ticket.Finish(func(w *resp.Writer) { writeOutcome(w, outcome) })
		})
	}
}

func writeOutcome(w *resp.Writer, o shared.Outcome) {
	switch {
	case errors.Is(o.Err, shared.ErrNoQuorum):
		w.Error(resp.Errorf("CLUSTERDOWN %v", o.Err))
	case errors.Is(o.Err, shared.ErrTooLarge):
		w.Error(resp.Errorf("ERR %v", o.Err))
	case o.Err != nil:
		w.Error(resp.Errorf("INDOUBT %v", o.Err))
	case o.Reply != nil:
		w.Error(resp.Errorf("SUPERSEDED %s", o.Reply))
	default:
		w.OK()
	}
}

// request returns the change that an action needs. There is none if the action only renews a lease.
func (r *Reconciler) request(action string, n []int64, nodes []string) (shape.Edit, resp.Error) {
	p, v := r.plan(), r.deps.View()
	lease := func() int64 { return r.now() + min(n[0], maxLease)*int64(time.Second) }
	// Run announces a lease, so it begins only with the edit, after the other members have approved the command.
	withLease := func(until *atomic.Int64, edit shape.Edit) shape.Edit {
		return func(record *shape.Record) error {
			until.Store(lease())
			return edit(record)
		}
	}
	switch {
	case !r.deps.Local().Seeded:
		return nil, "ERR This node has no cluster-seeds"
	case p == nil || !v.HasQuorum:
		return nil, "CLUSTERDOWN The cluster has not formed yet, or has no quorum"
	case (action == "SET" || action == "ADOPT") && len(n) == declarationNumbers:
		spec := shape.Spec{Shards: int(n[1]), Replicas: int(n[2]), Spares: int(n[3])}
		if !spec.Valid() {
			return nil, "ERR The shape is out of range"
		}
		retiring, err := p.Surplus(v, spec, nodes...)
		if err != nil {
			return nil, resp.Errorf("ERR %v", err)
		}
		if action == "ADOPT" {
			return shape.Adopt(v, uint64(n[0]), spec, n[4], retiring), ""
		}
		return shape.Declare(v, uint64(n[0]), spec, n[4], retiring), ""
	case (action == "PAUSE" || action == "RESUME") && len(n) == 0:
		return shape.Pause(action == "PAUSE"), ""
	case action == "HOLD" && len(n) == 2:
		if n[0] == 0 {
			return withLease(&r.holdingUntil, r.announce), ""
		}
		return withLease(&r.holdingUntil, shape.Hold(v.Self, uint64(n[1]))), ""
	case action == "STOPPING" && len(n) == 1 && n[0] > 0 && p.RestartsInPlace(v):
		return nil, "NOREPLICAS This shard has no replicas; use LEAVING to move its slots away"
	case (action == "STOPPING" || action == "LEAVING") && len(n) == 1:
		if p.Stopping && n[0] > 0 {
			r.stoppingUntil.Store(lease())
			return nil, ""
		}
		return withLease(&r.stoppingUntil, r.announce), ""
	}
	return nil, resp.ErrSyntax
}
