package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func scaleCommand(t *terminal) *cobra.Command {
	var v verb
	var goal members.ScaleOptions
	c := &cobra.Command{
		Use:   "scale ENTRY --shards N [--replicas R]",
		Short: "Add or drain shards and balance the replicas, online",
		Long: "Change the number of shards while the cluster serves clients. New shards are made of spare nodes and\n" +
			"surplus replicas; the nodes of a drained shard become replicas. Slots and replicas end up evenly spread.\n" +
			"With --replicas, the first N*(1+R) nodes in the order of host names stay, and the others are removed.\n" +
			"After an interruption, run the same command again.",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if !c.Flags().Changed("replicas") {
				goal.Replicas = members.AllNodes
			} else if goal.Replicas < 0 {
				return session.Errorf("Leave out --replicas to keep all nodes.", "a shard cannot have %d replicas", goal.Replicas)
			}
			scaled, err := execute(t, &v, func(ctx context.Context, opts session.Options) (*session.Plan[members.Scaled], error) {
				return members.PlanScale(ctx, opts, args[0], goal)
			})
			if err != nil {
				return err
			}
			if v.json {
				printJSON(t, struct {
					OK bool `json:"ok"`
					members.Scaled
				}{true, scaled})
				return nil
			}
			fmt.Fprintf(t.out, "[OK] %d shards on %d nodes; %d slots and %d keys moved, %d nodes removed.\n",
				goal.Shards, len(scaled.Nodes), scaled.Moved.Slots, scaled.Moved.Keys, len(scaled.Removed))
			printNodes(t.out, scaled.Nodes...)
			return nil
		},
	}
	v.flags(c, 6*time.Hour)
	capacityFlag(c, &goal.Move.IgnoreCapacity)
	migrationFlags(c, &goal.Move)
	c.Flags().IntVar(&goal.Shards, "shards", 0, "number of shards")
	c.Flags().IntVar(&goal.Replicas, "replicas", 0, "replicas per shard; surplus nodes are removed (default: keep all nodes)")
	_ = c.MarkFlagRequired("shards")
	return c
}
