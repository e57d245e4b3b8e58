package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cmd/sextant/internal/aofcheck"
)

// aofCheck is a run of sextant check-aof.
type aofCheck struct {
	t                     *terminal
	fix, acceptEdits, yes bool
}

func checkAOFCommand(t *terminal) *cobra.Command {
	run := aofCheck{t: t}
	c := &cobra.Command{
		Use:   "check-aof PATH",
		Short: "Check or repair the append-only file of a stopped server",
		Long: "Check the append-only file of a stopped server, and exit with 1 if it is damaged.\n" +
			"PATH is its directory, its manifest or one of its files.",
		Example: "  sextant check-aof appendonlydir\n  sextant check-aof --fix appendonlydir",
		Args:    cobra.ExactArgs(1),
		RunE:    func(_ *cobra.Command, args []string) error { return run.check(args[0]) },
	}
	c.Flags().BoolVar(&run.fix, "fix", false, "keep a copy, and drop everything from the first damage on")
	c.Flags().BoolVar(&run.acceptEdits, "accept-edits", false, "ignore the checksums after a deliberate edit; with --fix, remove them")
	c.Flags().BoolVarP(&run.yes, "yes", "y", false, "repair without asking")
	return c
}

func (c *aofCheck) check(path string) error {
	files, err := aofcheck.Open(path)
	if err != nil {
		return session.Errorf("", "%v", err)
	}
	unlock, err := files.Lock(func(why error) {
		fmt.Fprintf(c.t.err, "[WARNING] Cannot lock the AOF, so a server may be using it: %v\n", why)
	})
	if err != nil {
		return session.Errorf("Stop the server, or check a copy of the directory.", "%v", err)
	}
	defer unlock()
	report, err := files.Check(c.acceptEdits)
	for _, f := range report {
		if f.Damage != nil {
			fmt.Fprintf(c.t.out, "%s: damaged: %v\n", f.Name, f.Damage)
		} else {
			fmt.Fprintf(c.t.out, "%s: %d keys, %d commands, %d bytes\n", f.Name, f.Keys, f.Commands, f.Size)
		}
	}
	if err != nil {
		return session.Errorf("--fix cannot repair this. Restore a backup, or move the AOF away so that the node copies its shard.", "%v", err)
	}
	damaged := report.Damaged()
	if len(damaged) == 0 && (!c.fix || !report.HasSkippedChecksums()) {
		fmt.Fprintln(c.t.out, "The AOF is valid.")
		return nil
	}
	for i, f := range damaged {
		if i == 0 {
			fmt.Fprintf(c.t.out, "A repair truncates %s to %d bytes, and drops the last %d.\n", f.Name, f.Keep, f.Size-f.Keep)
		} else if f.Size > 0 {
			fmt.Fprintf(c.t.out, "It also drops all %d bytes of %s.\n", f.Size, f.Name)
		}
	}
	if !c.fix {
		return session.Errorf("Add --fix to repair it. If you edited it on purpose, add --accept-edits too.", "the AOF is damaged")
	}
	return c.repair(files, report)
}

func (c *aofCheck) repair(files *aofcheck.AOF, report aofcheck.Report) error {
	if report.HasSkippedChecksums() {
		fmt.Fprintln(c.t.out, "A repair removes the checksums. Run BGREWRITEAOF after the start to restore them.")
	}
	fmt.Fprintln(c.t.err, "[WARNING] If another node of the shard has the data, start that node instead. A damaged cluster node then copies it.")
	if !c.yes {
		if err := confirm(c.t, "Repair the AOF?"); err != nil {
			return err
		}
	}
	if err := files.CheckNoWriter(); err != nil {
		return session.Errorf("Stop the server, and run the command again.", "%v; nothing was changed", err)
	}
	copied, err := files.Copy()
	if err != nil {
		return session.Errorf("Free enough space for a copy of the AOF.", "keeping a copy: %v; nothing was changed", err)
	}
	fmt.Fprintf(c.t.out, "The original is in %s.\n", copied)
	if err := files.Repair(report); err != nil {
		return session.Errorf("Run the command again.", "the repair is incomplete: %v", err)
	}
	fmt.Fprintln(c.t.out, "The AOF is repaired.")
	return nil
}
