package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func fixCommand(t *terminal) *cobra.Command {
	var v moveVerb
	c := &cobra.Command{
		Use:   "fix ENTRY",
		Short: "Finish interrupted slot migrations, assign uncovered slots, recover a lost quorum",
		Long: "Repair a cluster. The plan and its risks are shown first.\n\n" +
			"A migration that is open on both nodes is finished. Stray keys return to the owner of their slot, or\n" +
			"are deleted if the owner has already received them in a finished move.\n" +
			"Other open slots are closed. An uncovered slot goes to the primary that has keys in it, or else to\n" +
			"the primaries with the fewest slots. While there is a quorum, a failed primary keeps its slots.\n\n" +
			"If the quorum is lost, the reachable nodes form a new one and the others are removed. Slots without\n" +
			"a surviving copy come back empty. Accept this only if the missing nodes are gone for good.",
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			fixed, err := execute(t, &v.verb, func(ctx context.Context, opts session.Options) (*session.Plan[members.Fixed], error) {
				return members.PlanFix(ctx, opts, args[0], v.moveOptions())
			})
			if err != nil {
				return err
			}
			return printFixed(t, fixed, v.json)
		},
	}
	v.flags(c)
	return c
}

func printFixed(t *terminal, fixed members.Fixed, asJSON bool) error {
	ok := len(fixed.Stuck) == 0
	if len(fixed.Steps) == 0 {
		fmt.Fprintln(t.err, ">>> Nothing to fix.")
	} else if !asJSON {
		fmt.Fprintf(t.out, "[OK] %d steps done, %d keys moved in %.1f s.\n", len(fixed.Steps), fixed.Keys, fixed.Seconds)
	}
	if asJSON {
		printJSON(t, struct {
			OK bool `json:"ok"`
			members.Fixed
		}{ok, fixed})
	}
	switch {
	case ok:
		return nil
	case asJSON:
		return errReported
	}
	return session.Errorf("", "problems remaining: %d; the first: %s", len(fixed.Stuck), fixed.Stuck[0])
}
