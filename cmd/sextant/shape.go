package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// shapeWaits are the values of --wait.
var shapeWaits = map[string]func(members.ShapeStatus) bool{
	"none":    func(members.ShapeStatus) bool { return true },
	"drained": func(s members.ShapeStatus) bool { return s.Drained },
	"settled": func(s members.ShapeStatus) bool { return s.Drained && s.NextStep == "" },
}

type shapeVerb struct {
	verb
	goal          members.ShapeOptions
	wait          string
	megabytes     float64
	pause, resume bool
}

func shapeCommand(t *terminal) *cobra.Command {
	v := shapeVerb{verb: verb{interruptible: true}}
	c := &cobra.Command{
		Use:   "shape ENTRY [--shards N --replicas R | --pause | --resume]",
		Short: "Show or declare the shape that a self-forming cluster keeps",
		Long: "Declare the shards and replicas of a cluster with cluster-seeds. The nodes make the change themselves.\n" +
			"The command lists the surplus nodes, which may be stopped once they are drained. If it\n" +
			"times out or is interrupted before that, it withdraws the declaration. Without flags, show the shape.",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			run := v.show
			if c.Flags().Changed("shards") {
				run = v.declare
			}
			status, err := run(t, args[0])
			if err == nil {
				v.print(t, status)
			}
			return err
		},
	}
	v.flags(c, 6*time.Hour)
	f := c.Flags()
	f.IntVar(&v.goal.Shards, "shards", 0, "number of shards")
	f.IntVar(&v.goal.Replicas, "replicas", 0, "replicas per shard")
	f.IntVar(&v.goal.Spares, "spares", 0, "further nodes that stay, as extra replicas")
	f.Float64Var(&v.megabytes, "rate", 0, "limit of slot migrations in MB per second (default: none)")
	f.StringVar(&v.wait, "wait", "drained", "what to wait for: none, drained or settled")
	f.BoolVar(&v.goal.IfFormed, "if-formed", false, "do nothing if ENTRY is not running or its cluster has not formed, instead of waiting")
	f.StringVar(&v.goal.Seeds, "seeds", "", "with --if-formed, a host:port of all nodes; fail if ENTRY is unavailable and their cluster would shrink")
	f.DurationVar(&v.goal.LoginWait, "login-wait", 0, "how long to retry a password that the nodes may not have reloaded yet")
	f.BoolVar(&v.goal.Adopt, "adopt", false, "move no slots to repair the placement, unless the shape changes")
	f.StringSliceVar(&v.goal.Retire, "retire", nil, "the nodes that retire, as `ADDRESS,...` (default: the last in the order of host names)")
	f.BoolVar(&v.pause, "pause", false, "cancel the running step, and start no other")
	f.BoolVar(&v.resume, "resume", false, "end a pause")
	c.MarkFlagsRequiredTogether("shards", "replicas")
	c.MarkFlagsMutuallyExclusive("shards", "pause", "resume")
	c.MarkFlagsMutuallyExclusive("dry-run", "pause", "resume")
	return c
}

func (v *shapeVerb) declare(t *terminal, addr string) (members.ShapeStatus, error) {
	v.goal.Until, v.goal.Rate = shapeWaits[v.wait], int64(v.megabytes*1e6)
	if v.goal.Until == nil {
		return members.ShapeStatus{}, session.Errorf("Use none, drained or settled.", "cannot wait for %q", v.wait)
	}
	return execute(t, &v.verb, func(ctx context.Context, opts session.Options) (*session.Plan[members.ShapeStatus], error) {
		return members.PlanShape(ctx, opts, addr, v.goal)
	})
}

func (v *shapeVerb) show(t *terminal, addr string) (members.ShapeStatus, error) {
	if v.goal.Spares != 0 || v.megabytes != 0 || len(v.goal.Retire) > 0 {
		return members.ShapeStatus{}, session.Errorf("Add --shards and --replicas.", "--spares, --rate and --retire are part of a declaration")
	}
	opts, err := v.options(t, nil)
	if err != nil {
		return members.ShapeStatus{}, err
	}
	var paused *bool
	opts.Progress = nil
	if v.pause || v.resume {
		paused = &v.pause
	}
	ctx, cancel := context.WithTimeout(context.Background(), v.timeout)
	defer cancel()
	return members.ReadShape(ctx, opts, addr, paused)
}

func (v *shapeVerb) print(t *terminal, s members.ShapeStatus) {
	switch {
	case v.json:
		printJSON(t, struct {
			OK bool `json:"ok"`
			members.ShapeStatus
		}{true, s})
	case s.State == "":
		fmt.Fprintln(t.out, "[OK] Nothing was declared: the cluster is not running, has not formed, has no quorum, or has a member of an earlier release.")
	default:
		fmt.Fprintf(t.out, "Shape version %d is %s: %s with %s each, and %s.\n", s.Version, s.State,
			counted(s.Shards, "shard"), counted(s.Replicas, "replica"), counted(s.Spares, "spare node"))
		if s.Problem != "" {
			fmt.Fprintln(t.out, "Degraded:", s.Problem)
		}
		if s.NextStep != "" {
			fmt.Fprintln(t.out, "Next step:", s.NextStep)
		}
	}
}
