package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// moveVerb holds the flags of the commands that move keys.
type moveVerb struct {
	verb
	move             members.MoveOptions
	keyTimeoutMillis int64
}

func (v *moveVerb) flags(c *cobra.Command) {
	v.verb.flags(c, time.Hour)
	capacityFlag(c, &v.move.IgnoreCapacity)
	c.Flags().BoolVar(&v.move.Replace, "replace", false, "overwrite keys that already exist on the target")
	c.Flags().Int64Var(&v.keyTimeoutMillis, "key-timeout", members.DefaultKeyTimeout.Milliseconds(), "milliseconds a MIGRATE may wait for the target")
	c.Flags().IntVar(&v.move.Pipeline, "pipeline", members.DefaultPipeline, "keys per MIGRATE")
}

// capacityFlag adds the flag of the commands that check the target's memory before they move or load keys.
func capacityFlag(c *cobra.Command, ignore *bool) {
	c.Flags().BoolVar(ignore, "ignore-capacity", false, "continue although the keys appear not to fit under maxmemory")
}

// migrationFlags adds the flags of the commands that can migrate atomically.
func migrationFlags(c *cobra.Command, o *members.MoveOptions) {
	c.Flags().BoolVar(&o.KeyByKey, "key-by-key", false, "move keys with MIGRATE instead of atomically")
	c.Flags().Func("rate", "limit the copy to this many `MB` per second", func(text string) error {
		mb, err := strconv.ParseFloat(text, 64)
		if valid := mb >= 0; err != nil || !valid {
			return errors.New("expected megabytes per second from 0.001 to 1000000, or 0 for no limit")
		}
		o.Rate = int64(math.Ceil(min(mb, 1e6) * 1e6))
		return nil
	})
}

func (v *moveVerb) moveOptions() members.MoveOptions {
	o := v.move
	o.KeyTimeout = time.Duration(v.keyTimeoutMillis) * time.Millisecond
	return o
}

// run executes a reshard or rebalance and prints the result.
func (v *moveVerb) run(t *terminal, plan func(context.Context, session.Options) (*session.Plan[members.Moved], error)) error {
	v.interruptible = true
	moved, err := execute(t, &v.verb, plan)
	if err != nil {
		return err
	}
	if moved.Slots == 0 {
		fmt.Fprintln(t.err, ">>> Nothing to move.")
	} else if !v.json {
		fmt.Fprintf(t.out, "[OK] %d slots and %d keys moved in %.1f s.\n", moved.Slots, moved.Keys, moved.Seconds)
	}
	if v.json {
		printJSON(t, moved)
	}
	return nil
}

func reshardCommand(t *terminal) *cobra.Command {
	var v moveVerb
	var from, to string
	var count int
	c := &cobra.Command{
		Use:   "reshard ENTRY --to NODE --slots N [--from NODE,...|all]",
		Short: "Move slots and their keys to one primary, online",
		Long: "Move slots and their keys to one primary while the cluster serves clients. Each source gives\n" +
			"slots in proportion to how many it has. The slots of one source change owner atomically.",
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			return v.run(t, func(ctx context.Context, opts session.Options) (*session.Plan[members.Moved], error) {
				return members.PlanReshard(ctx, opts, args[0], strings.Split(from, ","), to, count, v.moveOptions())
			})
		},
	}
	v.flags(c)
	migrationFlags(c, &v.move)
	c.Flags().StringVar(&from, "from", "all", "comma-separated addresses or id prefixes of the sources, or all")
	c.Flags().StringVar(&to, "to", "", "address or id prefix of the target")
	c.Flags().IntVar(&count, "slots", 0, "number of slots to move")
	_ = c.MarkFlagRequired("to")
	_ = c.MarkFlagRequired("slots")
	return c
}

func rebalanceCommand(t *terminal) *cobra.Command {
	var v moveVerb
	var weights map[string]string
	goal := manage.RebalanceOptions{Weights: map[string]float32{}}
	c := &cobra.Command{
		Use:   "rebalance ENTRY [--weight NODE=W,...]",
		Short: "Distribute slots and their keys evenly over the primaries, online",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			for _, pair := range args[1:] { // redis-cli separates weights with spaces
				if len(weights) == 0 || c.Flags().Set("weight", pair) != nil {
					return session.Errorf("Usage: "+c.UseLine(), "too many arguments")
				}
			}
			for id, text := range weights {
				weight, err := strconv.ParseFloat(text, 32)
				if err != nil {
					return session.Errorf("Example: --weight <node-id>=0.5", "the weight %q of %s is not a number", text, id)
				}
				goal.Weights[id] = float32(weight)
			}
			return v.run(t, func(ctx context.Context, opts session.Options) (*session.Plan[members.Moved], error) {
				return members.PlanRebalance(ctx, opts, args[0], goal, v.moveOptions())
			})
		},
	}
	v.flags(c)
	migrationFlags(c, &v.move)
	c.Flags().StringVar((*string)(&v.move.By), "by", string(members.BySlots), "what to even out: slots, memory or ops")
	c.Flags().DurationVar(&v.move.Sample, "sample", members.DefaultSample, "how long --by ops counts commands")
	c.Flags().StringToStringVar(&weights, "weight", nil, "weights by address or id prefix; the default is 1")
	c.Flags().Float32Var(&goal.Threshold, "threshold", 2, "tolerated imbalance in percent")
	c.Flags().BoolVar(&goal.UseEmpty, "use-empty-masters", false, "also give slots to primaries that have none")
	return c
}
