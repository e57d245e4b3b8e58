package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func prepareStopCommand(t *terminal) *cobra.Command {
	var l login
	var drain bool
	var timeout, linger time.Duration
	c := &cobra.Command{
		Use:   "prepare-stop ENTRY",
		Short: "Hand over the node's shard, and give clients time to follow",
		Long: "If the node is a primary, hand its shard to a replica, without asking for confirmation. Then wait, even\n" +
			"after a failure, while the node redirects its clients. Run this before stopping a node whose address\n" +
			"disappears with it, such as a container: a client that has not been redirected waits for a timeout.\n\n" +
			"With cluster-seeds, if all copies of the shard are stopping, wait until other nodes have its data. If the\n" +
			"data does not fit there without eviction, move nothing and fail. A cache without data files drops\n" +
			"the evictable keys that do not fit instead.",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := l.complete(t); err != nil {
				return err
			}
			opts := session.Options{User: l.user, Password: l.pass, PasswordFile: l.passFile, TLS: l.tls, Names: l.names}
			ctx, cancel := context.WithTimeout(c.Context(), timeout)
			defer cancel()
			defer time.Sleep(linger) // no signal says that all clients have followed
			switch announced, err := members.AnnounceStop(ctx, opts, args[0], drain, linger); {
			case err != nil:
				return err
			case announced:
				if shape, err := members.ReadShape(ctx, opts, args[0], nil); err == nil && shape.DroppedKeys > 0 {
					fmt.Fprintf(t.out, "[WARNING] The shard dropped %d keys that did not fit into the other shards.\n", shape.DroppedKeys)
				}
				fmt.Fprintf(t.out, "[OK] %s is ready to stop.\n", args[0])
				return nil
			}
			return handOver(ctx, t, opts, args[0])
		},
	}
	l.flags(c)
	c.Flags().DurationVar(&timeout, "timeout", 20*time.Second, "time limit for a replica to catch up and take over, or for a drain")
	c.Flags().BoolVar(&drain, "drain", false, "with cluster-seeds, move the slots away even if the cluster has no replicas")
	c.Flags().DurationVar(&linger, "linger", 5*time.Second, "how long to wait afterwards")
	return c
}

func handOver(ctx context.Context, t *terminal, opts session.Options, addr string) error {
	conn, err := dial(ctx, opts, addr)
	if err != nil {
		return session.Errorf("", "%v", err)
	}
	defer func() { _ = conn.Close() }()
	role, err := conn.DoContext(ctx, "ROLE")
	if err == nil {
		err = role.Err()
	}
	if err != nil {
		return session.Errorf("", "reading the role of %s: %v", addr, err)
	}
	if len(role.Elems) == 0 || role.Elems[0].Text() != "master" {
		fmt.Fprintf(t.out, "[OK] %s is not a primary.\n", addr)
		return nil
	}
	if err := members.AwaitSuccessor(ctx, opts, addr); err != nil {
		return err
	}
	plan, err := members.PlanFailover(ctx, opts, addr, "", members.Handover)
	if err != nil {
		return err
	}
	promoted, err := plan.Apply(ctx)
	if err == nil {
		printPromoted(t, promoted)
	}
	return err
}
