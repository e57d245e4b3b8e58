package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func createCommand(t *terminal) *cobra.Command {
	v := verb{planOnStdout: true}
	v.entry.allNodes = true
	var replicas int
	c := &cobra.Command{
		Use:   "create host:port ... [--replicas N]",
		Short: "Create a cluster from running nodes",
		Long: "Create a cluster from running, empty nodes that have cluster-enabled yes. Nothing changes until\n" +
			"all nodes have passed the preflight checks and you have accepted the plan. The copies of a shard\n" +
			"are placed in different availability zones and on different hosts where possible.\n\n" +
			"If the command is interrupted, run it again with the same arguments.",
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, addrs []string) error {
			nodes, err := execute(t, &v, func(ctx context.Context, opts session.Options) (*session.Plan[[]session.Node], error) {
				return members.PlanCreate(ctx, opts, addrs, replicas)
			})
			if err != nil {
				return err
			}
			if v.json {
				printJSON(t, nodeList{true, nodes})
				return nil
			}
			fmt.Fprintln(t.out, "[OK] The cluster is up. All 16384 slots are covered, all nodes agree.")
			printNodes(t.out, nodes...)
			colon := strings.LastIndexByte(addrs[0], ':')
			fmt.Fprintf(t.out, "Try: sextant cli -c%s -h %s -p %s\n", v.tlsFlags(), strings.Trim(addrs[0][:colon], "[]"), addrs[0][colon+1:])
			return nil
		},
	}
	v.flags(c, time.Minute)
	c.Flags().IntVar(&replicas, "replicas", 0, "replicas of each primary")
	return c
}
