package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func addNodeCommand(t *terminal) *cobra.Command {
	v := verb{planOnStdout: true}
	v.entry.position = 1
	var role members.AddOptions
	c := &cobra.Command{
		Use:   "add-node host:port ENTRY [--replica | --replica-of NODE]",
		Short: "Add a running node to a cluster, as a primary or a replica",
		Long: "Add a running, empty node that has cluster-enabled yes to a cluster, as a primary without slots or\n" +
			"as a replica. Other nodes may be down or run the previous release.",
		Args: cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			n, err := execute(t, &v, func(ctx context.Context, opts session.Options) (*session.Plan[session.Node], error) {
				return members.PlanAddNode(ctx, opts, args[1], args[0], role)
			})
			switch {
			case err != nil:
			case v.json:
				printJSON(t, nodeList{true, []session.Node{n}})
			case n.Primary != "":
				fmt.Fprintf(t.out, "[OK] %s has joined the cluster as a replica of %s.\n", n.Addr, n.Primary)
			case n.Witness:
				fmt.Fprintf(t.out, "[OK] %s has joined the cluster as a witness.\n", n.Addr)
			default:
				fmt.Fprintf(t.out, "[OK] %s has joined the cluster as a primary without slots.\n", n.Addr)
				fmt.Fprintf(t.out, "Give it slots: sextant cluster rebalance %s --use-empty-masters\n", args[1])
			}
			return err
		},
	}
	v.flags(c, time.Minute)
	c.Flags().BoolVar(&role.Replica, "replica", false, "replicate a primary with few replicas, in another zone and on another host if possible")
	c.Flags().StringVar(&role.ReplicaOf, "replica-of", "", "replicate the primary with this address or id prefix")
	return c
}

func delNodeCommand(t *terminal) *cobra.Command {
	var v verb
	var o members.DelOptions
	c := &cobra.Command{
		Use:   "del-node ENTRY NODE",
		Short: "Remove a node from a cluster",
		Long: "Remove a live or dead node, given by address or id prefix. Its replicas move to other primaries, its\n" +
			"vote is handed over, and all nodes forget it. If it is reachable it is reset: it gets a new id and\n" +
			"has no data. A primary that has slots needs --drain.",
		Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			if o.Drain && !c.Flags().Changed("timeout") {
				v.timeout = time.Hour
			}
			removed, err := execute(t, &v, func(ctx context.Context, opts session.Options) (*session.Plan[members.Removed], error) {
				return members.PlanDelNode(ctx, opts, args[0], args[1], o)
			})
			switch {
			case err != nil:
			case v.json:
				printJSON(t, struct {
					OK bool `json:"ok"`
					members.Removed
				}{true, removed})
			default:
				fmt.Fprintf(t.out, "[OK] %s has left the cluster.\n", removed.Addr)
			}
			return err
		},
	}
	v.flags(c, time.Minute)
	migrationFlags(c, &o.Move)
	capacityFlag(c, &o.Move.IgnoreCapacity)
	c.Flags().BoolVar(&o.Drain, "drain", false, "first move the node's slots to the other primaries; the default --timeout becomes 1h")
	c.Flags().BoolVar(&o.DropSlots, "drop-slots", false, "remove a failed primary that has no replica; its keys are lost and its slots become unassigned")
	return c
}
