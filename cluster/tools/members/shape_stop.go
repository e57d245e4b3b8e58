package members

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// stopLease is how long a node counts as stopping after the last renewal and the linger time.
const stopLease = time.Minute

// loginTimeout is how long a successor may reject the password, while a changed password file reaches the nodes.
const loginTimeout = 5 * time.Second

// AnnounceStop tells a self-forming cluster that the node at addr is about to stop, and waits until other nodes have its shard or its
// slots. A shard without replicas is drained only if drain is set. The node will keep running for linger afterwards.
//
// It returns false if the cluster does not take the announcement. The caller then hands the shard over by itself.
func AnnounceStop(ctx context.Context, opts session.Options, addr string, drain bool, linger time.Duration) (announced bool, _ error) {
	e := &shapeEntry{Session: &session.Session{Options: opts}, addr: addr}
	defer e.Disconnect()
	if info, _ := e.read(ctx); shapeOf(info).State == "" {
		return false, nil
	}
	action, reason := map[bool]string{false: "STOPPING", true: "LEAVING"}[drain], "the stop is not announced yet"
	var handoverSince time.Time
	for {
		// The reply also waits for members that have just failed. CLUSTER INFO shows the announcement before that.
		brief, cancel := context.WithTimeout(ctx, time.Second)
		err := shapeCommand(brief, e.remote, action, int64((stopLease + linger).Seconds()))
		cancel()
		if session.ErrorCode(err) != "" && !announced {
			return false, nil
		}
		info, err := e.read(ctx)
		switch needed, successor := info["cluster_shape_needed"], info["cluster_shape_successor"]; {
		case err != nil && !session.Expired(ctx) && (e.remote == nil || errors.Is(err, syscall.ECONNREFUSED)):
			return true, e.failure(err)
		case session.LoginRejected(err):
			return true, e.failure(err)
		case needed == "0":
			return true, nil
		case successor != "":
			plan, err := PlanFailover(ctx, opts, addr, successor, Handover)
			announced = true
			if err == nil {
				_, err = plan.Apply(ctx)
			}
			if err != nil {
				reason = err.Error()
			}
			handoverSince = cmp.Or(handoverSince, time.Now())
			if err != nil && time.Since(handoverSince) > loginTimeout {
				if err := e.checkLogin(ctx, successor); err != nil {
					return true, err
				}
			}
		case info["cluster_shape_unfit"] == "1":
			return true, session.Errorf(e.describeFiles(ctx), "all copies of the shard of %s are stopping, and its keys do not fit into the other shards or a spare node", addr)
		case needed != "":
			announced, reason = true, shapeOf(info).pending()
		}
		if !sleep.For(ctx, shapePoll) {
			return true, session.Errorf("Keep the node running, or start it again with its directory.", "the shard of %s still needs it; %s", addr, reason)
		}
	}
}

// checkLogin fails if the member with the given ID rejects the credentials.
func (e *shapeEntry) checkLogin(ctx context.Context, id string) error {
	c, err := e.Refresh(ctx, &session.Cluster{Entry: e.remote}, 0)
	defer e.Disconnect()
	if err == nil && c.Remotes[id] != nil {
		err = c.Remotes[id].Do(ctx, "PING")
		if session.LoginRejected(err) {
			return session.Errorf("Stop the node with SIGTERM, which also hands its shard over.", "%s: %s", c.Remotes[id].Addr, session.Explain(err))
		}
	}
	return nil
}

// describeFiles says whether the node keeps its keys through a restart.
func (e *shapeEntry) describeFiles(ctx context.Context) string {
	info, _ := e.remote.Info(ctx, "INFO", "persistence")
	switch aof, signal := e.remote.Setting(ctx, "appendonly"), e.savingSignal(ctx); {
	case aof == "yes" || e.remote.Setting(ctx, "save") != "":
		return "The node has data files: its keys return if it restarts with its directory. Do not delete that."
	case signal != "":
		return "The node saves on " + signal + ": its keys return if it stops that way and restarts with its directory. Do not delete that."
	case session.Vitals(info).Number("rdb_saves") > 0:
		return "The node has saved a snapshot: only the keys in it return if it restarts with its directory. Run SAVE again, and do not delete that."
	case aof == "no":
		return "The node has no data files: its keys are lost if it stops. Add a spare node, or raise maxmemory on the other shards."
	}
	return "This user cannot read whether the node has data files. Without them, its keys are lost if it stops."
}

// savingSignal returns a signal on which the node saves even without save points, or "".
func (e *shapeEntry) savingSignal(ctx context.Context) string {
	for _, signal := range []string{"sigterm", "sigint"} {
		if slices.Contains(strings.Fields(e.remote.Setting(ctx, "shutdown-on-"+signal)), "save") {
			return strings.ToUpper(signal)
		}
	}
	return ""
}
