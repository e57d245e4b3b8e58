package admin

import (
	"context"
	"fmt"
	"strconv"
)

// replicasCaughtUp waits up to a second for a primary's healthy replicas to have all that r has written.
func replicasCaughtUp(ctx context.Context, r *remote) (bool, error) {
	nodes, err := r.nodes(ctx)
	if err != nil {
		return false, err
	}
	id, replicas := myself(nodes).ID, 0
	for i := range nodes {
		if nodes[i].Primary == id && !nodes[i].Has("fail") {
			replicas++
		}
	}
	acks, err := r.call(ctx, replyTimeout, "WAIT", strconv.Itoa(replicas), "1000")
	if err != nil {
		return false, fmt.Errorf("waiting for replicas: %w", err)
	}
	return acks.Int >= int64(replicas), nil
}

// awaitReplicas repeats replicasCaughtUp until it holds.
func awaitReplicas(ctx context.Context, r *remote) error {
	for {
		if done, err := replicasCaughtUp(ctx, r); done || err != nil {
			return err
		}
	}
}
