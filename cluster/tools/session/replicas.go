package session

import (
	"context"
	"fmt"
	"strconv"

	"github.com/sextantdb/sextant/resp"
)

// ReplicasCaughtUp waits up to a second for a primary's healthy replicas to have all that r has written.
// It prefetches the commands in next, which run after the wait.
func ReplicasCaughtUp(ctx context.Context, r *Remote, next ...[]string) (bool, error) {
	nodes, err := r.Nodes(ctx)
	if err != nil {
		return false, err
	}
	id, replicas := Myself(nodes).ID, 0
	for i := range nodes {
		if nodes[i].Primary == id && !nodes[i].Has("fail") {
			replicas++
		}
	}
	wait := []string{"WAIT", strconv.Itoa(replicas), "1000"}
	var acks resp.Value
	if err = r.Prefetch(ctx, ReplyTimeout, append([][]string{wait}, next...)...); err == nil {
		acks, err = r.Call(ctx, ReplyTimeout, wait...)
	}
	if err != nil {
		return false, fmt.Errorf("waiting for replicas: %w", err)
	}
	return acks.Int >= int64(replicas), nil
}

// AwaitReplicas repeats ReplicasCaughtUp until it holds.
func AwaitReplicas(ctx context.Context, r *Remote) error {
	for {
		if done, err := ReplicasCaughtUp(ctx, r); done || err != nil {
			return err
		}
	}
}
