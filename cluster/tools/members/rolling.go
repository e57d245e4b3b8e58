package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/tolerance"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// DefaultRestartWait is the default of RestartOptions.Wait.
const DefaultRestartWait = 10 * time.Minute

// healthInterval is longer than PollInterval, because each poll sends several queries to every node.
const healthInterval = 250 * time.Millisecond

// RestartOptions control a rolling restart.
type RestartOptions struct {
	Selection
	// Restart stops a node and starts it again. It may return before the node is back.
	Restart func(context.Context, RestartTarget) error
	// Wait bounds the restart of one node, until the cluster is healthy again.
	Wait time.Duration
	// AllowDowntime also restarts nodes that the cluster cannot serve without.
	AllowDowntime bool
}

// RestartTarget identifies the process to restart.
type RestartTarget struct {
	ID, Addr, Host, Zone string
	Port, PID            int
}

// Restarted is the result for one node.
type Restarted struct {
	ID         string `json:"id"`
	Addr       string `json:"addr"`
	OldVersion string `json:"old_version"`
	NewVersion string `json:"new_version"`
}

// rollout is a rolling restart. The command's goroutine owns it.
type rollout struct {
	*session.Session
	RestartOptions
	members []nodelist.Node // as planned; all of them must be healthy before each step
	now     *session.Observation
}

// PlanRollingRestart plans to restart the selected nodes one at a time, replicas first. A primary
// hands its shard to a replica before its restart and takes it back afterwards.
func PlanRollingRestart(ctx context.Context, opts session.Options, addr string, o RestartOptions) (_ *session.Plan[[]Restarted], err error) {
	r := &rollout{Session: &session.Session{Options: opts}, RestartOptions: o}
	r.Wait = cmp.Or(o.Wait, DefaultRestartWait)
	defer r.Disconnect()
	if r.now, err = r.ObserveAt(ctx, addr); err != nil {
		return nil, err
	}
	if err := r.now.RequirePeers(); err != nil {
		return nil, err
	}
	r.members = r.now.Nodes
	grace, cancel := context.WithTimeout(ctx, min(r.Wait, session.QueryTimeout)) // a recent change may still be spreading
	defer cancel()
	unhealthy := r.until(grace, r.healthy)
	if err := r.now.RequireFloor(); err != nil {
		return nil, err
	}
	if unhealthy != nil {
		return nil, session.Errorf("Nothing was changed. See sextant cluster status.", "the cluster is not healthy: %v", unhealthy)
	}
	nodes, err := o.choose(ctx, r.now.Nodes)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(nodes, func(a, b *nodelist.Node) int { return min(a.Slots.Len(), 1) - min(b.Slots.Len(), 1) })
	plan := &session.Plan[[]Restarted]{Session: r.Session}
	for _, n := range nodes {
		downtime, err := r.checkStop(n)
		if err != nil {
			return nil, err
		}
		if downtime != "" {
			plan.Warnf("requests fail while %s restarts: %s", n.Addr(), downtime)
		}
		if r.reloads(n) {
			plan.Warnf("%s keeps its keys only if it stops cleanly and starts with its current persistence settings", n.Addr())
		}
		if r.standIn(n) != nil {
			if err := session.RequireCommands(ctx, []*session.Remote{r.now.Remotes[n.ID]}, "cluster|failover"); err != nil {
				return nil, err
			}
			plan.Stepf("%s: hand over to a replica, restart, and take the shard back", n.Addr())
		} else {
			plan.Stepf("%s: restart", n.Addr())
		}
	}
	plan.Askf("Restart %s, one at a time?", plural.Count(len(nodes), "node"))
	plan.Run = func(ctx context.Context) ([]Restarted, error) { return r.restartAll(ctx, nodes) }
	return plan, nil
}

// standIn returns the replica that serves n's slots during its restart, or nil.
func (r *rollout) standIn(n *nodelist.Node) *nodelist.Node {
	if n.Slots.Empty() {
		return nil
	}
	return bestReplica(r.now, n.ID)
}

// reloads reports whether n's keys survive its restart only on disk.
func (r *rollout) reloads(n *nodelist.Node) bool { return !n.Slots.Empty() && r.standIn(n) == nil }

var errDataLoss = errors.New("it may have lost data")

// checkReload compares a primary that reloads before and after its restart. possible_loss alone is
// not enough, because it stays set after an earlier loss.
func checkReload(before, after session.Vitals) error {
	dbs, _ := session.Keyspace(before)
	hadLastingKeys := slices.ContainsFunc(dbs, func(n int) bool {
		db := before.Pairs(fmt.Sprint("db", n))
		return db.Number("keys") > db.Number("expires")
	})
	switch _, keys := session.Keyspace(after); {
	case before["aof_enabled"] == "1" && after["aof_enabled"] != "1" && before["save"] == "":
		return fmt.Errorf("%w: it restarted with appendonly off and did not load its AOF", errDataLoss)
	case hadLastingKeys && keys == 0:
		return fmt.Errorf("%w: it restarted without keys", errDataLoss)
	case before["possible_loss"] == "0" && after["possible_loss"] == "1":
		return fmt.Errorf("%w: it did not find the data files of a clean shutdown", errDataLoss)
	}
	return nil
}

// checkStop fails if n must not be stopped now. Otherwise it says why requests will fail, or returns "".
func (r *rollout) checkStop(n *nodelist.Node) (downtime string, err error) {
	model := r.now.Model()
	cluster := model.Tolerance()
	for i := range cluster.Nodes {
		cluster.Nodes[i].ReplicasBehind = false // handOverTo waits for them
	}
	for _, verdict := range tolerance.Assess(cluster).Stop {
		if slices.Contains(verdict.Nodes, n.ID) {
			downtime = verdict.Reason
		}
	}
	switch {
	case r.reloads(n) && !r.now.Vitals[n.ID].Persists():
		return "", session.Errorf("Add a replica, or enable appendonly or save, both in the configuration file and with CONFIG SET.", "%s would lose its keys: no replica can replace it and it does not persist them", n.Addr())
	case downtime != "" && !r.AllowDowntime:
		return "", session.Errorf("Add a replica, or accept the outage with --allow-downtime.", "%s is not safe to stop: %s", n.Addr(), downtime)
	}
	return downtime, nil
}

func (r *rollout) restartAll(ctx context.Context, nodes []*nodelist.Node) (done []Restarted, err error) {
	report := r.Session.Progress
	r.Session.Progress = nil // one line for each node is enough
	for i, n := range nodes {
		if report != nil {
			report("restarting "+n.Addr(), i+1, len(nodes))
		}
		before := r.now.Vitals[n.ID].Version()
		if err := r.restartOne(ctx, n.ID); err != nil {
			var rest []string
			for _, n := range nodes[i:] {
				rest = append(rest, n.Addr())
			}
			advice := "When sextant cluster status shows a healthy cluster"
			if errors.Is(err, errDataLoss) {
				advice = "Copy the node's data directory now, and read its log. After you have corrected the configuration or the command"
			}
			return done, session.Errorf(advice+", continue with --only "+strings.Join(rest, ","),
				"stopped at %s after %d of %d nodes: %v", n.Addr(), i, len(nodes), err)
		}
		done = append(done, Restarted{n.ID, n.Addr(), before, r.now.Vitals[n.ID].Version()})
	}
	return done, nil
}

func (r *rollout) restartOne(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, r.Wait)
	defer cancel()
	if err := r.awaitHealth(ctx); err != nil {
		return err
	}
	n, handedOver := manage.Find(r.now.Nodes, id), false
	for ; r.standIn(n) != nil; n, handedOver = manage.Find(r.now.Nodes, id), true {
		if err := r.handOverTo(ctx, r.standIn(n)); err != nil {
			return err
		}
	}
	if _, err := r.checkStop(n); err != nil {
		return err
	}
	old, reloads := r.now.Vitals[id], r.reloads(n)
	if err := r.Restart(ctx, RestartTarget{ID: id, Addr: n.Addr(), Host: n.Host, Zone: n.Zone, Port: n.Port, PID: int(old.Number("process_id"))}); err != nil {
		return err
	}
	r.Disconnect()
	if err := r.until(ctx, func() error {
		if r.now.Vitals[id]["run_id"] == old["run_id"] {
			return errors.New("the same process is still running")
		}
		return r.healthy()
	}); err != nil {
		return fmt.Errorf("timed out waiting for the restart: %w", err)
	}
	if reloads {
		return checkReload(old, r.now.Vitals[id])
	}
	n = manage.Find(r.now.Nodes, id)
	if handedOver && n.Replica() {
		return r.handOverTo(ctx, n)
	}
	return nil
}

func (r *rollout) handOverTo(ctx context.Context, replica *nodelist.Node) error {
	caughtUp := func() error {
		if health.ParseReport(r.now.Vitals[replica.Primary]).ReplicasBehind {
			return errors.New("it is too far behind for a handover")
		}
		return r.healthy()
	}
	if caughtUp() != nil {
		if err := r.until(ctx, caughtUp); err != nil {
			return fmt.Errorf("timed out waiting for replica %s: %w", replica.Addr(), err)
		}
	}
	if err := promote(ctx, r.Session, r.now, replica, Handover); err != nil {
		return err
	}
	return r.awaitHealth(ctx)
}

func (r *rollout) awaitHealth(ctx context.Context) error {
	if err := r.until(ctx, r.healthy); err != nil {
		return fmt.Errorf("timed out waiting for a healthy cluster: %w", err)
	}
	return nil
}

// until updates r.now until holds returns nil. If ctx ends first, it returns the last reason.
func (r *rollout) until(ctx context.Context, holds func() error) (reason error) {
	for {
		next, err := r.Observe(ctx, r.now.Cluster)
		if session.Expired(ctx) {
			return cmp.Or(reason, r.healthy(), context.DeadlineExceeded)
		}
		reason = err
		if err == nil {
			r.now = next
			reason = holds()
			if reason == nil {
				return nil
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(healthInterval):
		}
	}
}

// curedByRestart are the problems that do not hold up a rollout, because its purpose may be to apply the remedy.
var curedByRestart = []health.Kind{health.RefusesOOM, health.ReplicaTooSmall, health.CertificateExpired, health.ReplicasBehind}

// healthy returns nil if all members are up and in sync in every member's view, have built their indexes, and migrate no slot.
func (r *rollout) healthy() error {
	for i := range r.members {
		if member := &r.members[i]; r.now.Vitals[member.ID].BuildsIndexes() {
			return fmt.Errorf("%s is building search indexes", member.Addr())
		}
	}
	verdict, _ := r.now.Assess()
	for _, f := range verdict.Findings {
		if f.IsProblem() && !slices.Contains(curedByRestart, f.Kind()) {
			return errors.New(f.Summary)
		}
	}
	for _, seen := range r.now.Seen {
		if err := seen.Status.Ready(seen.Nodes); err != nil {
			return fmt.Errorf("%s: %w", seen.Addr, err)
		}
		if r.now.Vitals[seen.Want].Number("slot_migrations_active") > 0 {
			return fmt.Errorf("%s is migrating slots", seen.Addr)
		}
		for i := range r.members {
			member := &r.members[i]
			n := manage.Find(seen.Nodes, member.ID)
			if !member.Has("handshake") && (n == nil || n.Has("fail") || n.Has("fail?") || !r.now.Up(n.ID)) {
				return fmt.Errorf("%s does not see %s as up", seen.Addr, member.Addr())
			}
		}
	}
	return nil
}
