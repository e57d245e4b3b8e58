package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/archiver"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cmd/sextant/internal/bucket"
)

// period is a flag for a positive duration, which may be a number of days such as 7d.
type period time.Duration

func (p *period) Type() string { return "period" }

func (p *period) String() string {
	if *p == 0 {
		return ""
	}
	return time.Duration(*p).String()
}

func (p *period) Set(text string) error {
	const day = 24 * time.Hour
	d, _ := time.ParseDuration(text)
	if number, ok := strings.CutSuffix(text, "d"); ok {
		if days, err := strconv.ParseUint(number, 10, 64); err == nil && days < uint64(math.MaxInt64/day) {
			d = time.Duration(days) * day
		}
	}
	*p = period(d)
	if d < time.Second {
		return strconv.ErrRange
	}
	return nil
}

// archiveFlags are the flags of backup --follow.
type archiveFlags struct {
	follow  bool
	options archiver.ArchiveOptions
}

func (f *archiveFlags) add(c *cobra.Command) {
	c.Flags().BoolVar(&f.follow, "follow", false, "keep running and archive every write, so that any time can be restored")
	c.Flags().Var((*period)(&f.options.KeepFor), "keep-for", "with --follow, delete what is not needed to restore this far back, such as 7d")
	c.Flags().Var((*period)(&f.options.BaseEvery), "base-every", "with --follow, the longest time between two full backups (default 1d)")
	c.Flags().Var((*period)(&f.options.LogEvery), "log-every", "with --follow, store the writes this often, up to 30s; longer costs less and can lose more (default 1s)")
	c.Flags().BoolVar(&f.options.NewBase, "new-base", false, "with --follow, take a full backup at once")
}

func (f *archiveFlags) check(c *cobra.Command) error {
	refused, reason := []string{"keep-for", "base-every", "log-every", "new-base"}, "needs"
	if f.follow {
		refused, reason = []string{"keep", "timeout", "dry-run"}, "cannot be combined with"
	}
	for _, name := range refused {
		if c.Flags().Changed(name) {
			return fmt.Errorf("--%s %s --follow", name, reason)
		}
	}
	return nil
}

// limitGarbage keeps a tool from holding several dead copies of a large value. The limit is soft.
func limitGarbage() {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(128<<20 + bucket.BufferBytes())
	}
}

// membersFile returns the session.Options.MembersFile of a command that keeps running, or "" if the user has no directory for it.
// systemd sets STATE_DIRECTORY.
func membersFile(entry, location string) string {
	dir, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil && os.Getenv("XDG_STATE_HOME") == "" {
			return ""
		}
		dir = filepath.Join(cmp.Or(os.Getenv("XDG_STATE_HOME"), filepath.Join(home, ".local", "state")), "sextant")
	}
	sum := sha256.Sum256([]byte(entry + " " + location))
	return filepath.Join(dir, fmt.Sprintf("members-%x", sum[:8]))
}

// printEvents returns a function that prints the lines of a command that keeps running.
func printEvents(t *terminal, asJSON bool) func(string) {
	return func(text string) {
		if now := time.Now().UTC().Format(time.RFC3339); asJSON {
			printJSON(t, map[string]string{"time": now, "event": text})
		} else {
			fmt.Fprintln(t.out, now, text)
		}
	}
}

// restoreTime is the flag --time.
type restoreTime backup.RestoreOptions

func (r *restoreTime) Type() string   { return "time" }
func (r *restoreTime) String() string { return "" }

func (r *restoreTime) Set(text string) (err error) {
	r.Latest = text == "latest"
	if !r.Latest {
		r.Time, err = time.Parse(time.RFC3339, text)
	}
	return err
}

func timeFlag(c *cobra.Command, o *backup.RestoreOptions) {
	c.Flags().Var((*restoreTime)(o), "time", "restore a continuous archive as of this time, such as 2027-01-31T12:00:05Z, or latest")
}

// printTimeline prints what verify-backup has found in a continuous archive, also if it has failed.
func printTimeline(t *terminal, info backup.BackupInfo, asJSON bool, failure error) error {
	timeline := info.Timeline
	printLines(t.err, "[WARNING] ", append(info.Warnings, timeline.Gaps...))
	if asJSON {
		detail, _ := errors.AsType[*session.Error](failure)
		printJSON(t, struct {
			OK bool `json:"ok"`
			*session.Error
			backup.BackupInfo
		}{failure == nil, detail, info})
		if failure != nil {
			return errReported
		}
		return nil
	}
	for _, w := range timeline.Restorable {
		fmt.Fprintf(t.out, "Restorable: %s to %s\n", w.From.Format(time.RFC3339Nano), w.To.Format(time.RFC3339Nano))
	}
	printFlushes(t, timeline.Flushes)
	printLines(t.out, "Promotion: ", timeline.Promotions)
	printLines(t.out, "[ERR] ", timeline.Problems)
	if failure == nil {
		fmt.Fprintf(t.out, "[OK] %d bases and %d log objects (%d bytes) verified.\n", timeline.Bases, timeline.Objects, timeline.Bytes)
	}
	return failure
}

func printFlushes(t *terminal, flushes []archive.FlushTime) {
	for _, f := range flushes {
		command := "FLUSHALL"
		if f.DB >= 0 {
			command = fmt.Sprint("FLUSHDB of database ", f.DB)
		}
		fmt.Fprintf(t.out, "Flush: %s in %d slots; the last time before it is %s\n", command, f.Slots, f.Before.Format(time.RFC3339Nano))
	}
}

func listFlushes(t *terminal, opts session.Options, path string, asJSON bool) error {
	flushes, err := backup.ListFlushes(context.Background(), opts, path)
	switch {
	case err != nil:
		return session.Errorf("", "the archive cannot be read: %v", err)
	case asJSON:
		printJSON(t, struct {
			OK      bool                `json:"ok"`
			Flushes []archive.FlushTime `json:"flushes"`
		}{true, flushes})
	case len(flushes) == 0:
		fmt.Fprintln(t.out, "The archive has no flush.")
	default:
		printFlushes(t, flushes)
	}
	return nil
}

func stopArchiveCommand(t *terminal) *cobra.Command {
	var v verb
	c := &cobra.Command{
		Use:   "stop-archive ENTRY",
		Short: "End a continuous backup, so that the nodes stop retaining writes for it",
		Args:  cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			stopped, err := execute(t, &v, func(ctx context.Context, opts session.Options) (*session.Plan[bool], error) {
				return archiver.PlanStopArchive(ctx, opts, args[0])
			})
			if err == nil && v.json {
				printJSON(t, map[string]bool{"ok": true, "stopped": stopped})
			} else if err == nil {
				fmt.Fprintln(t.out, "[OK] The cluster has no archive.")
			}
			return err
		},
	}
	v.flags(c, 2*time.Minute)
	return c
}
