package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func callCommand(t *terminal) *cobra.Command {
	v := verb{unprompted: true}
	var sel members.Selection
	c := &cobra.Command{
		Use:   "call ENTRY [--] COMMAND [ARGUMENT ...]",
		Short: "Run a command on every node",
		Long: "Run a command on every node at once, without asking for confirmation, and print the replies.\n" +
			"The exit status is 1 if a node is unreachable or returns an error.",
		Example: "  sextant cluster call 10.0.0.1:6379 --only-primaries DBSIZE\n" +
			"  sextant cluster call 10.0.0.1:6379 -- CONFIG SET slowlog-log-slower-than -1",
		Args: cobra.MinimumNArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			replies, err := execute(t, &v, func(ctx context.Context, opts session.Options) (*session.Plan[[]members.Reply], error) {
				return members.PlanCall(ctx, opts, args[0], sel, args[1:])
			})
			if err != nil {
				return err
			}
			ok := !slices.ContainsFunc(replies, func(r members.Reply) bool { return r.Error != "" })
			if v.json {
				printJSON(t, struct {
					OK    bool            `json:"ok"`
					Nodes []members.Reply `json:"nodes"`
				}{ok, replies})
			} else {
				printReplies(t, replies)
			}
			if !ok {
				return errReported
			}
			return nil
		},
	}
	v.flags(c, time.Minute)
	c.Flags().Lookup("yes").Hidden = true
	selectionFlags(c, &sel)
	return c
}

func selectionFlags(c *cobra.Command, sel *members.Selection) {
	c.Flags().BoolVar(&sel.Primaries, "only-primaries", false, "select only primaries")
	c.Flags().BoolVar(&sel.Replicas, "only-replicas", false, "select only replicas")
	c.Flags().StringSliceVar(&sel.Nodes, "only", nil, "select only these comma-separated addresses or id prefixes")
	exclusiveFlags(c, "only-primaries", "only-replicas")
}

// printReplies prefixes every line with its node, so that the output can be filtered with grep.
func printReplies(t *terminal, replies []members.Reply) {
	for _, r := range replies {
		lines := []string{"(error) " + printable(r.Error)}
		if r.Value != nil {
			lines = r.Value.Lines(printable)
		}
		printLines(t.out, r.Addr+": ", lines)
	}
}
