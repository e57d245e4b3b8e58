package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

// verb holds the flags shared by the commands that change a cluster.
type verb struct {
	login
	yes, json bool
	dryRun    bool
	timeout   time.Duration
	// planOnStdout prints the plan on standard output, like redis-cli, and omits it with --json.
	planOnStdout bool
	// unprompted applies the plan without showing it.
	unprompted bool
	// interruptible turns the first SIGINT, SIGTERM or SIGHUP into a failure of the plan, so that it can roll back.
	interruptible  bool
	skipModuleKeys bool
	intoDatabase   *int // of restore
}

func (v *verb) flags(c *cobra.Command, timeout time.Duration) {
	v.login.flags(c)
	c.Flags().BoolVarP(&v.yes, "yes", "y", false, "accept the plan without asking")
	c.Flags().BoolVar(&v.dryRun, "dry-run", false, "show the plan and change nothing")
	c.Flags().BoolVar(&v.json, "json", false, "print the result as JSON")
	c.Flags().DurationVar(&v.timeout, "timeout", timeout, "time limit, not counting the wait for confirmation")
}

// execute makes a plan, shows it, asks for confirmation and applies it.
func execute[R any](t *terminal, v *verb, makePlan func(context.Context, session.Options) (*session.Plan[R], error)) (none R, err error) {
	surviveClosedOutput()
	bar := &progress{t: t}
	defer bar.clear()
	opts, err := v.options(t, bar)
	if err != nil {
		return none, err
	}
	opts.SkipModuleKeys = v.skipModuleKeys
	opts.UndoSaved = func(entry, dir string) {
		bar.clear()
		if v.intoDatabase != nil {
			fmt.Fprintf(t.err, ">>> If this command is killed, load the previous keys with: sextant cluster restore %s %s --into-database %d --replace --no-undo%s\n",
				shellWord(entry), shellWord(dir), *v.intoDatabase, v.loginFlags())
			return
		}
		fmt.Fprintf(t.err, ">>> If this command is killed, load the previous data with: sextant cluster restore %s %s --flush --no-undo --ignore-capacity%s\n",
			shellWord(entry), shellWord(dir), v.loginFlags())
		fmt.Fprintln(t.err, ">>> That would also delete whatever clients write from now on, in all databases.")
	}
	deadline := time.Now().Add(v.timeout)
	planning, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	plan, err := makePlan(planning, opts)
	if err != nil {
		return none, err
	}
	remaining := time.Until(deadline)
	bar.clear()
	if v.dryRun {
		return none, printDryRun(t, v.json, plan.Warnings, plan.Steps)
	}
	if v.unprompted {
		return plan.Apply(planning)
	}
	printLines(t.err, "[WARNING] ", plan.Warnings)
	if !v.planOnStdout {
		printLines(t.err, "", plan.Steps)
	} else if !v.json {
		printLines(t.out, "", plan.Steps)
	}
	if len(plan.Steps) > 0 && !v.yes {
		if err := confirm(t, cmp.Or(plan.Question, "Carry out these steps?")); err != nil {
			return none, err
		}
	}
	applying, cancel := context.WithTimeout(context.Background(), remaining)
	defer cancel()
	if v.interruptible {
		var stop func()
		applying, stop = untilInterrupted(applying)
		defer stop()
	}
	return plan.Apply(applying)
}

// errDryRun ends a command successfully after its plan has been printed.
var errDryRun = errors.New("dry run")

func printDryRun(t *terminal, asJSON bool, warnings, steps []string) error {
	if asJSON {
		printJSON(t, struct {
			OK       bool     `json:"ok"`
			DryRun   bool     `json:"dry_run"`
			Warnings []string `json:"warnings"`
			Steps    []string `json:"steps"`
		}{true, true, append([]string{}, warnings...), append([]string{}, steps...)})
		return errDryRun
	}
	printLines(t.err, "[WARNING] ", warnings)
	printLines(t.out, "", steps)
	if len(steps) == 0 {
		fmt.Fprintln(t.out, "Nothing to do.")
	}
	fmt.Fprintln(t.out, "Dry run: nothing was changed.")
	return errDryRun
}

func printLines(w io.Writer, prefix string, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(w, prefix+line)
	}
}

// nodeList is the JSON output of create and add-node.
type nodeList struct {
	OK    bool           `json:"ok"`
	Nodes []session.Node `json:"nodes"`
}

func printNodes(w io.Writer, nodes ...session.Node) {
	for _, n := range nodes {
		detail := "slots " + cmp.Or(n.SlotSummary, "none")
		if n.Role == "replica" {
			detail = "of " + n.Primary
		}
		if n.Zone != "" {
			detail += fmt.Sprintf("  zone %q", n.Zone)
		}
		fmt.Fprintf(w, "  %-21s %s  %s\n", n.Addr, n.Role, detail)
	}
}
