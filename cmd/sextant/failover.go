package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func failoverCommand(t *terminal) *cobra.Command {
	var v verb
	var force, takeover bool
	v.entry.optionalNode = true
	c := &cobra.Command{
		Use:   "failover ENTRY [NODE]",
		Short: "Promote a replica and wait until the cluster agrees",
		Long: "Promote the replica NODE. If NODE is a primary, promote its most advanced replica. NODE defaults\n" +
			"to ENTRY. Without --force or --takeover, the primary hands over and no write is lost.",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(_ *cobra.Command, args []string) error {
			name, mode := "", members.Handover
			if len(args) == 2 {
				name = args[1]
				if name == "" {
					return fmt.Errorf("NODE is empty")
				}
			}
			if force {
				mode = members.Force
			} else if takeover {
				mode = members.Takeover
			}
			promoted, err := execute(t, &v, func(ctx context.Context, opts session.Options) (*session.Plan[members.Promoted], error) {
				return members.PlanFailover(ctx, opts, args[0], name, mode)
			})
			switch {
			case err != nil:
			case v.json:
				printJSON(t, struct {
					OK bool `json:"ok"`
					members.Promoted
				}{true, promoted})
			default:
				printPromoted(t, promoted)
			}
			return err
		},
	}
	v.flags(c, 2*time.Minute)
	c.Flags().BoolVar(&force, "force", false, "do not wait for the primary; can lose writes that the replica lacks")
	c.Flags().BoolVar(&takeover, "takeover", false, "like --force, but without a quorum; use it only if the primary is stopped")
	exclusiveFlags(c, "force", "takeover")
	return c
}

func printPromoted(t *terminal, promoted members.Promoted) {
	fmt.Fprintf(t.out, "[OK] %s has replaced %s as primary.\n", promoted.Addr, promoted.Replaced)
}
