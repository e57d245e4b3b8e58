package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// shapePoll is the pause between two readings of the shape. The nodes do not push their progress.
const shapePoll = 200 * time.Millisecond

// Shape is the size of a self-forming cluster.
type Shape struct {
	Shards   int `json:"shards"`
	Replicas int `json:"replicas"` // per shard
	Spares   int `json:"spares"`   // further nodes
}

func (s Shape) nodes() int { return s.Shards*(1+s.Replicas) + s.Spares }

// ShapeStatus is a cluster's target shape and its progress. It is zero if the cluster cannot have one yet.
type ShapeStatus struct {
	Version int64 `json:"version"`
	Shape
	Rate     int64  `json:"rate"`
	State    string `json:"state"` // "settled", "changing", "waiting" or "paused"
	NextStep string `json:"next_step,omitempty"`
	Problem  string `json:"problem,omitempty"`
	Drained  bool   `json:"drained"` // the nodes beyond the shape may be stopped
	// DroppedKeys counts the keys that the shard of the queried node, which is stopping, has dropped because they did not fit.
	DroppedKeys int64 `json:"dropped_keys,omitempty"`
}

// ShapeOptions are the request of PlanShape.
type ShapeOptions struct {
	Shape
	Rate int64 // of slot migrations, in bytes per second; 0 is unlimited
	// Until ends the wait. If the wait fails before the cluster is drained, the declaration is withdrawn.
	Until func(ShapeStatus) bool
	// IfFormed makes the plan empty if there is no cluster, or if it cannot take a declaration and no node has to leave.
	IfFormed bool
	// Seeds is a host:port that resolves to all nodes, even unready ones. IfFormed asks them before it concludes that there is no cluster.
	Seeds string
	// LoginWait is how long to retry a rejected password, which the nodes may not have reloaded yet.
	LoginWait time.Duration
	// Adopt moves no slots to repair the placement, unless the shape changes.
	Adopt bool
	// Retire names nodes that retire first, by address or ID.
	Retire []string
}

func shapeOf(v session.Vitals) ShapeStatus {
	n := func(field string) int64 { return v.Number("cluster_shape_" + field) }
	return ShapeStatus{
		Version: n("version"), Shape: Shape{int(n("shards")), int(n("replicas")), int(n("spares"))}, Rate: n("rate"), Drained: n("drained") == 1,
		State: v["cluster_shape_state"], NextStep: v["cluster_shape_next_step"], Problem: v["cluster_shape_problem"], DroppedKeys: n("dropped_keys"),
	}
}

func (st ShapeStatus) pending() string {
	if st.Problem != "" {
		return fmt.Sprintf("%s: %s (%s)", st.State, st.NextStep, st.Problem)
	}
	return st.State + ": " + st.NextStep
}

// shapeEntry is a node that may restart at another address while a command waits.
type shapeEntry struct {
	*session.Session
	addr   string
	remote *session.Remote // nil while addr does not resolve
}

// read returns CLUSTER INFO.
func (e *shapeEntry) read(ctx context.Context) (_ session.Vitals, err error) {
	if e.remote == nil || e.remote.Conn == nil {
		if e.remote, err = e.Resolve(ctx, e.addr); err != nil {
			return nil, err
		}
	}
	info, err := e.remote.Info(ctx, "CLUSTER", "INFO")
	if session.ErrorCode(err) == "ERR" && e.remote.LeaveEndpoint(ctx) == nil {
		return e.remote.Info(ctx, "CLUSTER", "INFO")
	}
	return info, err
}

func (e *shapeEntry) failure(err error) error {
	if _, advised := errors.AsType[*session.Error](err); advised {
		return err
	}
	return session.Errorf(session.Advice(&e.Options, err), "%s: %s", e.addr, session.Explain(err))
}

func shapeCommand(ctx context.Context, r *session.Remote, action string, numbers ...int64) error {
	return r.Do(ctx, shapeArgs(action, numbers...)...)
}

func shapeArgs(action string, numbers ...int64) []string {
	argv := []string{"CLUSTER", "SHAPE", action}
	for _, n := range numbers {
		argv = append(argv, strconv.FormatInt(n, 10))
	}
	return argv
}

func declare(ctx context.Context, r *session.Remote, replaces int64, s Shape, rate int64, adopt bool, retiring ...string) error {
	action := "SET"
	if adopt {
		action = "ADOPT"
	}
	return r.Do(ctx, append(shapeArgs(action, replaces, int64(s.Shards), int64(s.Replicas), int64(s.Spares), rate), retiring...)...)
}

// requireManaged is Cluster.RequireManaged. It passes if the user may not list the members.
func (e *shapeEntry) requireManaged(ctx context.Context) error {
	if c, err := e.Refresh(ctx, &session.Cluster{Entry: e.remote}, 0); err == nil {
		return c.RequireManaged()
	}
	return nil
}

// noShape explains why a node reports no shape.
func (e *shapeEntry) noShape(info session.Vitals) error {
	if info["cluster_formation_state"] == "" {
		return session.Errorf("Use sextant cluster scale.", "%s has no cluster-seeds", e.addr)
	}
	return session.Errorf("", "the cluster cannot take a shape at present: %s", cmp.Or(info["cluster_formation_reason"], "there is no quorum"))
}

// ReadShape returns the shape of the cluster of the node at addr. Unless paused is nil, it first pauses or resumes the reconciliation.
func ReadShape(ctx context.Context, opts session.Options, addr string, paused *bool) (ShapeStatus, error) {
	e := &shapeEntry{Session: &session.Session{Options: opts}, addr: addr}
	defer e.Disconnect()
	info, err := e.read(ctx)
	if err == nil && shapeOf(info).State == "" {
		return ShapeStatus{}, e.noShape(info)
	}
	if err == nil && paused != nil {
		err = e.requireManaged(ctx)
	}
	if err == nil && paused != nil {
		if err = shapeCommand(ctx, e.remote, map[bool]string{true: "PAUSE", false: "RESUME"}[*paused]); err == nil {
			info, err = e.read(ctx)
		}
	}
	if err != nil {
		return ShapeStatus{}, e.failure(err)
	}
	return shapeOf(info), nil
}

// PlanShape plans to declare the shape of the self-forming cluster of the node at addr. The nodes then make the change.
func PlanShape(ctx context.Context, opts session.Options, addr string, o ShapeOptions) (*session.Plan[ShapeStatus], error) {
	if o.Shards < 1 || o.Replicas < 0 || o.Spares < 0 || o.Rate < 0 {
		return nil, session.Errorf("", "a shape needs at least one shard, and no number may be negative")
	}
	e := &shapeEntry{Session: &session.Session{Options: opts}, addr: addr}
	defer e.Disconnect()
	plan := &session.Plan[ShapeStatus]{Session: e.Session, Run: func(context.Context) (ShapeStatus, error) { return ShapeStatus{}, nil }}
	old, err := e.awaitShape(ctx, o)
	if err != nil || old.State == "" {
		return plan, err
	}
	c, err := e.Refresh(ctx, &session.Cluster{Entry: e.remote}, 0)
	if err != nil {
		return nil, err
	}
	if err := c.RequireManaged(); err != nil {
		return nil, err
	}
	if err := session.RequireCommands(ctx, []*session.Remote{e.remote}, "cluster|shape"); err != nil {
		return nil, err
	}
	if err := checkShrink(ctx, c, o.Shards); err != nil {
		return nil, err
	}
	if o.Shards > 1 {
		warnOfMultiSlotUnits(ctx, plan, c)
	}
	plan.Stepf("declare shape version %d: shards %d, replicas %d, spares %d", old.Version+1, o.Shards, o.Replicas, o.Spares)
	if o.Retire, err = planRetirement(ctx, c, o, plan); err != nil {
		return nil, err
	}
	plan.Askf("Let the nodes move slots and replicas to reach this shape?")
	plan.Run = func(ctx context.Context) (ShapeStatus, error) { return e.change(ctx, old, o) }
	return plan, nil
}

func dataNodes(nodes []nodelist.Node) int {
	names := map[string]bool{} // a replaced node has the name of its successor
	for _, n := range nodes {
		if !n.Witness && !n.Has("handshake") {
			names[fmt.Sprint(cmp.Or(n.Name, n.ID), ":", n.Port)] = true
		}
	}
	return len(names)
}

// awaitShape waits until the cluster can have a declared shape. It returns zero if IfFormed applies.
func (e *shapeEntry) awaitShape(ctx context.Context, o ShapeOptions) (none ShapeStatus, _ error) {
	for began := time.Now(); ; {
		info, err := e.read(ctx)
		switch absent := e.remote == nil || errors.Is(err, syscall.ECONNREFUSED) || info["cluster_formation_state"] == "forming"; {
		case shapeOf(info).State != "" && info["cluster_quorum"] != "lost":
			return shapeOf(info), nil
		case absent && o.IfFormed:
			return none, e.checkSeeds(ctx, o)
		case session.ErrorCode(err) == "WRONGPASS" && time.Since(began) < o.LoginWait:
			err = e.failure(err)
		case session.ErrorCode(err) != "" && !session.IsBusy(err):
			return none, e.failure(err)
		case err != nil:
			err = e.failure(err)
		case info["cluster_formation_state"] == "":
			return none, e.noShape(info)
		case o.IfFormed:
			c, err := e.Refresh(ctx, &session.Cluster{Entry: e.remote}, 0)
			if err == nil && dataNodes(c.Nodes) > o.nodes() {
				err = session.Errorf("Upgrade or repair the cluster first, and remove nodes afterwards.", "%v", e.noShape(info))
			}
			return none, err
		default:
			err = e.noShape(info)
		}
		e.ReportProgress("waiting: "+err.Error(), 0, 1)
		if !sleep.For(ctx, time.Second) {
			return none, err
		}
	}
}

// checkSeeds fails if a seed belongs to a cluster that the shape would shrink. A load balancer also refuses connections during an
// outage. The seeds never get the declaration, because a stale address may lead to another cluster.
func (e *shapeEntry) checkSeeds(ctx context.Context, o ShapeOptions) error {
	if o.Seeds == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(o.Seeds)
	if err != nil {
		return session.Errorf("Name the seeds as host:port.", "%v", err)
	}
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if dns, ok := errors.AsType[*net.DNSError](err); err != nil && (!ok || !dns.IsNotFound) {
		return session.Errorf("Try again.", "cannot tell whether the cluster exists: %v", err)
	}
	for _, ip := range ips {
		seed, err := e.Resolve(ctx, net.JoinHostPort(ip, port))
		if err != nil {
			return err
		}
		nodes, err := seed.Nodes(ctx)
		hasSlots := slices.ContainsFunc(nodes, func(n nodelist.Node) bool { return !n.Slots.Empty() })
		mayHaveSlots := err != nil && !errors.Is(err, syscall.ECONNREFUSED)
		if hasSlots && dataNodes(nodes) > o.nodes() || mayHaveSlots && len(ips) > o.nodes() {
			return session.Errorf("Repair the cluster first, and remove nodes afterwards.", "%s is unavailable, so the surplus nodes cannot be drained", e.addr)
		}
	}
	return nil
}

// checkShrink fails unless the keys fit into fewer shards, which may evict only from cache databases. The nodes choose which shards
// stay, so it checks each.
func checkShrink(ctx context.Context, c *session.Cluster, shards int) (err error) {
	primaries := slices.DeleteFunc(slices.Clone(c.Nodes), func(n nodelist.Node) bool { return n.Slots.Empty() })
	if len(primaries) <= shards {
		return nil
	}
	infos, total := make([]session.Vitals, len(primaries)), int64(0)
	for i, n := range primaries {
		if !c.Reachable(n.ID) {
			return session.Errorf("Repair the cluster before you remove shards.", "%s is unreachable", n.Addr())
		}
		if infos[i], err = c.Remotes[n.ID].ReadInfo(ctx); err != nil {
			return err
		}
		total += infos[i].DataBytes()
	}
	for i, info := range infos {
		need, memory := total/int64(shards)-info.DataBytes(), info.Memory()
		memory.Used += info.BacklogGrowth(need)
		if need > max(memory.SafeRoom(), 0) {
			if err := checkProtectedShrink(ctx, c, primaries, infos, shards); !errors.Is(err, session.ErrUnmeasured) {
				return err
			}
			advice := "Raise maxmemory, or keep more shards."
			if memory.Evictable > 0 {
				advice += " To shrink a cache by evicting keys, use sextant cluster scale."
			}
			return session.Shortage(primaries[i].Addr(), need, memory.SafeRoom(), advice)
		}
	}
	return nil
}

// change declares the shape and waits. Every attempt names the old version, so at most one takes effect.
func (e *shapeEntry) change(ctx context.Context, old ShapeStatus, o ShapeOptions) (ShapeStatus, error) {
	for drained, reason := false, "declaring the shape"; ; {
		info, _ := e.read(ctx)
		switch st, noRoom := shapeOf(info), info["cluster_shape_no_room"] == "1"; {
		case st.State == "":
		case st.Version <= old.Version:
			err := declare(ctx, e.remote, old.Version, o.Shape, o.Rate, o.Adopt, o.Retire...)
			if code := session.ErrorCode(err); code == "ERR" || code == "NOPERM" {
				return st, session.Errorf("", "%v", err)
			} else if err != nil {
				reason = session.Explain(err)
			}
		case st.Shape != o.Shape:
			return st, session.Errorf("", "this request is superseded by shape version %d", st.Version)
		case o.Until == nil || o.Until(st):
			return st, nil
		case noRoom && !st.Drained && old.Shape != o.Shape:
			return ShapeStatus{}, session.Errorf(e.withdraw(ctx, old), "the surplus nodes cannot be drained; %s", st.pending())
		case noRoom:
			return ShapeStatus{}, session.Errorf("Raise maxmemory, or declare more shards.", "the shape cannot be reached; %s", st.pending())
		default:
			drained, reason = st.Drained, st.pending()
		}
		e.ReportProgress(reason, 0, 1)
		switch {
		case sleep.For(ctx, shapePoll):
		case drained || old.Shape == o.Shape:
			return ShapeStatus{}, session.Errorf("The nodes continue; see sextant cluster status.", "the shape was not reached; %s", reason)
		default:
			return ShapeStatus{}, session.Errorf(e.withdraw(ctx, old), "the surplus nodes were not drained; %s", reason)
		}
	}
}

// withdraw declares the old shape again, and describes the result. It tries both versions, because the declaration may be in doubt.
func (e *shapeEntry) withdraw(ctx context.Context, old ShapeStatus) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), session.ReplyTimeout)
	defer cancel()
	_, err := e.read(ctx)
	if err == nil {
		if err = declare(ctx, e.remote, old.Version, old.Shape, old.Rate, true); session.ErrorCode(err) == "SUPERSEDED" {
			err = declare(ctx, e.remote, old.Version+1, old.Shape, old.Rate, true)
		}
	}
	if err != nil {
		return fmt.Sprintf("The request was not withdrawn: %s. See sextant cluster shape %s.", session.Explain(err), e.addr)
	}
	return "The request is withdrawn, and the cluster returns to its previous shape."
}
