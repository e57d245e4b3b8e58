package members

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/tools/session"
)

// stopLease is how long a node counts as stopping after the last renewal and the linger time.
const stopLease = time.Minute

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
	for {
		// The reply also waits for members that have just failed. CLUSTER INFO shows the announcement before that.
		brief, cancel := context.WithTimeout(ctx, time.Second)
		err := shapeCommand(brief, e.remote, action, int64((stopLease + linger).Seconds()))
		if cancel(); session.ErrorCode(err) != "" && !announced {
			return false, nil
		}
		info, err := e.read(ctx)
		switch needed, successor := info["cluster_shape_needed"], info["cluster_shape_successor"]; {
		case err != nil && !session.Expired(ctx) && (e.remote == nil || errors.Is(err, syscall.ECONNREFUSED)):
			return true, e.failure(err)
		case needed == "0":
			return true, nil
		case successor != "":
			plan, err := PlanFailover(ctx, opts, addr, successor, Handover)
			if announced = true; err == nil {
				_, err = plan.Apply(ctx)
			}
			if err != nil {
				reason = err.Error()
			}
		case needed != "":
			announced, reason = true, shapeOf(info).pending()
		}
		if !sleepFor(ctx, shapePoll) {
			return true, session.Errorf("Keep the node running, or start it again with its directory.", "the shard of %s still needs it; %s", addr, reason)
		}
	}
}
