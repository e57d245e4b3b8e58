package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyctl"
)

// followArchive runs restore --follow until a signal ends it.
func followArchive(t *terminal, v *verb, storage *storageFlags, args []string, o backup.RestoreOptions) error {
	for _, name := range []string{"time", "replace", "lost-slots", "list-existing", "timeout", "allow-partial", "undo-dir", "no-undo", "once"} {
		if storage.command.Flags().Changed(name) {
			return fmt.Errorf("--%s cannot be combined with --follow", name)
		}
	}
	limitGarbage()
	v.timeout = 100 * 365 * 24 * time.Hour
	_, err := execute(t, v, func(ctx context.Context, opts session.Options) (*session.Plan[struct{}], error) {
		if err := storage.apply(&opts, args[1]); err != nil {
			return nil, err
		}
		opts.MembersFile = membersFile(args[0], args[1])
		return standbyctl.PlanFollow(ctx, opts, args[0], args[1], o, printEvents(t, v.json))
	})
	return err
}

func promoteCommand(t *terminal) *cobra.Command {
	v := verb{interruptible: true}
	var o standbyctl.PromoteOptions
	var storage storageFlags
	c := &cobra.Command{
		Use:   "promote ENTRY path",
		Short: "Make a standby the active cluster",
		Long: "Make a standby the active cluster of a continuous archive. With --from, the active cluster first becomes\n" +
			"read-only, and no write is lost. Use --force if that cluster is lost. After an interruption, repeat the\n" +
			"command, or promote the old cluster to cancel the switchover." + bucketHelp,
		Args: cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			if o.MaxPause < time.Second {
				return session.Errorf("", "--max-pause must be at least 1s")
			}
			limitGarbage()
			done, err := execute(t, &v, func(ctx context.Context, opts session.Options) (*session.Plan[standbyctl.Promotion], error) {
				if !o.Detach {
					if err := storage.apply(&opts, args[1]); err != nil {
						return nil, err
					}
				}
				return standbyctl.PlanPromote(ctx, opts, args[0], args[1], o)
			})
			printLines(t.err, "[WARNING] ", done.Warnings)
			switch {
			case err != nil:
			case v.json:
				printJSON(t, struct {
					OK bool `json:"ok"`
					standbyctl.Promotion
				}{true, done})
			case done.PauseMs > 0:
				fmt.Fprintf(t.out, "[OK] The cluster accepts writes. The switchover stopped them for %.1f s.\n", float64(done.PauseMs)/1000)
			case !done.Time.IsZero():
				fmt.Fprintf(t.out, "[OK] The cluster accepts writes. It has the archive's data as of %s.\n", done.Time.Format(time.RFC3339Nano))
			default:
				fmt.Fprintln(t.out, "[OK] The cluster accepts writes.")
			}
			return err
		},
	}
	v.flags(c, time.Hour)
	storage.add(c)
	c.Flags().StringVar(&o.From, "from", "", "`host:port` of a node of the active cluster, which takes the same login")
	c.Flags().BoolVar(&o.Force, "force", false, "do not wait for the active cluster, and give up the writes that it has not archived")
	c.Flags().BoolVar(&o.Detach, "detach", false, "only make the cluster writable, without using the archive or fencing another cluster")
	exclusiveFlags(c, "from", "detach")
	c.Flags().DurationVar(&o.MaxPause, "max-pause", standbyctl.DefaultSwitchoverPause, "cancel a switchover if the last writes are not archived by then")
	c.Flags().BoolVar(&o.SkipUsers, "skip-users", false, "do not apply changes of the shared users in the rest of the log")
	c.Flags().BoolVar(&o.Settings, "settings", false, "apply changes of the shared settings in the rest of the log")
	return c
}
