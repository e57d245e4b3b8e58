package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/archiver"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

const backupTimeout = 24 * time.Hour

const bucketHelp = "\n\nThe location can be s3://bucket/prefix. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and\n" +
	"AWS_ENDPOINT_URL for a service other than Amazon S3."

func backupCommand(t *terminal) *cobra.Command {
	var v verb
	var o backup.BackupOptions
	var continuous archiveFlags
	storage := storageFlags{writes: true}
	c := &cobra.Command{
		Use:   "backup ENTRY directory",
		Short: "Save all shards at one point in time as RDB files",
		Long: "Save all shards at one point in time to a new or empty directory: one RDB file per shard and a\n" +
			"manifest with checksums. Writes pause only until every primary has started its snapshot.\n\n" +
			"With --follow, keep running and archive every write, for restore --time and for a standby." + bucketHelp,
		Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			if err := continuous.check(c); err != nil {
				return err
			}
			if o.MaxPause < time.Millisecond {
				return session.Errorf("", "--max-pause must be at least 1ms")
			}
			dir, bar := args[1], &progress{t: t}
			opts, err := v.options(t, bar)
			if err == nil {
				err = storage.apply(&opts, dir)
			}
			if err != nil {
				return err
			}
			opts.SkipModuleKeys = v.skipModuleKeys
			surviveClosedOutput()
			ctx, stop := untilInterrupted(context.Background()) // to remove partial files
			defer stop()
			if continuous.follow {
				limitGarbage()
				opts.MembersFile = membersFile(args[0], dir)
				continuous.options.BackupOptions, continuous.options.Event = o, printEvents(t, v.json)
				return archiver.Archive(ctx, opts, args[0], dir, continuous.options)
			}
			ctx, cancel := context.WithTimeout(ctx, v.timeout)
			defer cancel()
			if v.dryRun {
				steps, err := backup.PreviewBackup(ctx, opts, args[0], dir, o)
				bar.clear()
				if err != nil {
					return err
				}
				return printDryRun(t, v.json, nil, steps)
			}
			info, err := backup.Backup(ctx, opts, args[0], dir, o)
			bar.clear()
			if info.Path == "" {
				return err
			}
			printBackup(t, info, v.json, fmt.Sprintf("saved; writes paused for %.1f ms", info.PauseMs))
			if o.Keep > 0 && !v.json {
				fmt.Fprintln(t.out, "Location: "+info.Path)
			}
			return err
		},
	}
	v.flags(c, backupTimeout)
	storage.add(c)
	continuous.add(c)
	moduleFlag(c, &v.skipModuleKeys)
	_ = c.Flags().MarkHidden("yes") // accepted like everywhere else, but a backup asks nothing
	c.Flags().UintVar(&o.Keep, "keep", 0, "write to a new dated subdirectory, then delete all but the newest `N` and the last before a data loss")
	c.Flags().BoolVar(&o.SkipUsers, "skip-users", false, "omit the shared users and their password hashes")
	c.Flags().DurationVar(&o.MaxPause, "max-pause", backup.DefaultMaxPause, "longest write pause, enforced by the nodes")
	c.Flags().BoolVar(&o.FromReplicas, "from-replicas", false, "read each shard from a replica, or from the primary if no replica is in sync")
	c.Flags().DurationVar(&o.Wait, "wait", 5*time.Minute, "how long to wait for a failover or another snapshot to end")
	return c
}

func verifyBackupCommand(t *terminal) *cobra.Command {
	var asJSON, skipModuleKeys, onlyFlushes bool
	var storage storageFlags
	c := &cobra.Command{
		Use:   "verify-backup path",
		Short: "Check a backup's slot coverage and checksums, and decode all its values",
		Args:  cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			bar := &progress{t: t}
			opts := session.Options{Progress: bar.set, SkipModuleKeys: skipModuleKeys}
			if err := storage.apply(&opts, args[0]); err != nil {
				return err
			}
			if onlyFlushes {
				return listFlushes(t, opts, args[0], asJSON)
			}
			info, err := backup.VerifyBackup(context.Background(), opts, args[0])
			bar.clear()
			if info.Timeline != nil {
				return printTimeline(t, info, asJSON, err)
			} else if err == nil {
				printBackup(t, info, asJSON, "verified")
			}
			return err
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	c.Flags().BoolVar(&onlyFlushes, "flushes", false, "only list the flushes in a continuous archive, which is fast")
	storage.add(c)
	moduleFlag(c, &skipModuleKeys)
	return c
}

func printBackup(t *terminal, info backup.BackupInfo, asJSON bool, outcome string) {
	printLines(t.err, "[WARNING] ", info.Warnings)
	if asJSON {
		printJSON(t, struct {
			OK bool `json:"ok"`
			backup.BackupInfo
		}{true, info})
		return
	}
	fmt.Fprintf(t.out, "[OK] %d keys of %d shards (%d bytes) %s.\n", info.Keys, info.Shards, info.Bytes, outcome)
	printShared(t, info.Users, info.Settings)
}

func printShared(t *terminal, users, settings int) {
	if users+settings > 0 {
		fmt.Fprintf(t.out, "Shared state: %d users and %d settings.\n", users, settings)
	}
}

func restoreCommand(t *terminal) *cobra.Command {
	var v verb
	var o backup.RestoreOptions
	var follow bool
	var storage storageFlags
	c := &cobra.Command{
		Use:   "restore ENTRY path",
		Short: "Load a backup into a cluster with any number of shards",
		Long: "Load a backup into a running cluster with any number of shards. The path is a directory written by\n" +
			"sextant cluster backup or redis-cli --cluster backup, or one RDB file. The whole backup is verified\n" +
			"before anything is written. The cluster must be empty, unless --flush, --replace, --lost-slots or\n" +
			"--into-database is given.\n\n" +
			"With --follow, make the cluster a read-only standby of a continuous archive, and keep running." + bucketHelp,
		Args: cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			if follow {
				return followArchive(t, &v, &storage, args, o)
			} else if o.AcceptGap != 0 {
				return session.Errorf("", "--accept-gap needs --follow")
			}
			v.intoDatabase = o.IntoDatabase
			done, err := execute(t, &v, func(ctx context.Context, opts session.Options) (*session.Plan[backup.Restored], error) {
				if err := cmp.Or(checkLocalPath(o.UndoDir), storage.apply(&opts, args[1])); err != nil {
					return nil, err
				}
				if o.Latest || !o.Time.IsZero() {
					limitGarbage()
				}
				return backup.PlanRestore(ctx, opts, args[0], args[1], o)
			})
			if done.Evicted > 0 {
				fmt.Fprintf(t.err, "[WARNING] the nodes evicted %d keys to stay under maxmemory\n", done.Evicted)
			}
			if err == nil && !o.LostSlots.Empty() && done.Keys == 0 {
				fmt.Fprintln(t.err, "[WARNING] no key was added; check that the backup is from before the loss")
			}
			var caveats string // for the last line
			if done.Existing > 0 && o.Replace {
				caveats = fmt.Sprintf(" %d keys already existed, and were overwritten.", done.Existing)
			} else if done.Existing > 0 {
				fmt.Fprintf(t.err, "[WARNING] %d keys already existed, and may lack their contents from before the loss\n", done.Existing)
				caveats = fmt.Sprintf(" %d keys already existed, and were not restored.", done.Existing)
			}
			if done.Inexact {
				caveats += " More keys may have been restored; counting them failed, or needs the rule +exists."
			}
			if done.FullShards > 0 {
				fmt.Fprintf(t.err, "[WARNING] %d shards are above maxmemory; raise it, add shards or delete keys\n", done.FullShards)
				caveats += fmt.Sprintf(" %d shards are above maxmemory, and refuse writes.", done.FullShards)
			}
			switch {
			case err != nil:
			case v.json:
				printJSON(t, struct {
					OK bool `json:"ok"`
					backup.Restored
				}{true, done})
			case done.Skipped:
				fmt.Fprintln(t.out, "[OK] The cluster has already been restored with --once. Nothing was changed.")
			case !done.Time.IsZero():
				fmt.Fprintf(t.out, "[OK] %d keys and %d function libraries restored as of %s in %.1f s.%s\n", done.Keys, done.Libraries, done.Time.Format(time.RFC3339Nano), done.Seconds, caveats)
				printShared(t, done.Users, done.Settings)
			default:
				fmt.Fprintf(t.out, "[OK] %d keys and %d function libraries restored in %.1f s; %d keys had expired.%s\n", done.Keys, done.Libraries, done.Seconds, done.Expired, caveats)
				printShared(t, done.Users, done.Settings)
			}
			return err
		},
	}
	v.flags(c, backupTimeout)
	storage.add(c)
	c.Flags().BoolVar(&o.Flush, "flush", false, "delete the keys of all databases, and all function libraries and search indexes, first")
	c.Flags().Func("into-database", "load a file whose keys are all in one database into database `N`, and leave the others alone", func(text string) error {
		db, err := strconv.Atoi(text)
		if err != nil {
			return errors.New("expected the number of a database")
		}
		o.IntoDatabase = &db
		return nil
	})
	c.Flags().BoolVar(&o.Replace, "replace", false, "overwrite keys that are in the backup and keep all others")
	c.Flags().Func("lost-slots", "restore only these slot `ranges`, such as 0-99,5000-5460; existing keys stay, unless --replace is given", func(text string) error {
		for part := range strings.SplitSeq(text, ",") {
			r, ok := slot.ParseRange(part)
			if !ok {
				return errors.New("expected slot ranges such as 0-99,5000-5460")
			}
			o.LostSlots.AddRange(r)
		}
		return nil
	})
	c.Flags().StringVar(&o.ListExisting, "list-existing", "", "with --lost-slots, write the keys that already exist to this `file`")
	exclusiveFlags(c, "flush", "replace")
	c.Flags().BoolVar(&o.SkipUsers, "skip-users", false, "do not restore the shared users")
	c.Flags().BoolVar(&o.ReplaceUsers, "replace-users", false, "also overwrite or delete the users that differ from the backup; this can restore revoked passwords")
	exclusiveFlags(c, "skip-users", "replace-users")
	c.Flags().BoolVar(&o.Settings, "settings", false, "restore the shared settings")
	c.Flags().DurationVar(&o.Wait, "wait", 0, "how long to wait for the cluster to be reachable and healthy")
	c.Flags().BoolVar(&o.Once, "once", false, "record the finished restore in the cluster, and do nothing if it has such a record")
	timeFlag(c, &o)
	c.Flags().BoolVar(&follow, "follow", false, "keep running, and keep the cluster a read-only standby of a continuous archive")
	c.Flags().Int64Var(&o.AcceptGap, "accept-gap", 0, "with --follow, discard the data that the standby has kept at the gap with this `number`")
	v.loadFlags(c, &o.LoadOptions)
	return c
}

// loadFlags adds the flags that restore and import share.
func (v *verb) loadFlags(c *cobra.Command, o *backup.LoadOptions) {
	v.interruptible = true
	c.Flags().BoolVar(&o.AllowPartial, "allow-partial", false, "accept data that lacks some slots")
	c.Flags().BoolVar(&o.NoUndo, "no-undo", false, "do not save the cluster's current data, and do not roll back after a failure")
	c.Flags().StringVar(&o.UndoDir, "undo-dir", "", "where to save the cluster's current data (default $TMPDIR, /var/tmp or the working directory)")
	exclusiveFlags(c, "no-undo", "undo-dir")
	capacityFlag(c, &o.IgnoreCapacity)
	moduleFlag(c, &v.skipModuleKeys)
}

func moduleFlag(c *cobra.Command, skip *bool) {
	c.Flags().BoolVar(skip, "skip-module-keys", false, "ignore the keys whose type belongs to an unsupported module, instead of failing")
}
