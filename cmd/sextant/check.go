package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

const checkTimeout = 30 * time.Second

func checkCommand(t *terminal) *cobra.Command {
	var l login
	var asJSON bool
	c := &cobra.Command{
		Use:   "check ENTRY",
		Short: "Check that a cluster is healthy and serves all slots",
		Long: "Check that all nodes are reachable and agree, that every slot accepts reads and writes, and that the\n" +
			"replicas are in sync and could take over. Otherwise, name the problems and the next step, and exit with\n" +
			"status 1. That happens exactly when sextant cluster status does not say healthy; warnings do not count.",
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return check(t, args[0], &l, asJSON) },
	}
	l.flags(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return c
}

func check(t *terminal, addr string, l *login, asJSON bool) error {
	bar := &progress{t: t}
	opts, err := l.options(t, bar)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	report, nodes, err := session.Check(ctx, opts, addr)
	bar.clear()
	if err != nil {
		return err
	}
	if asJSON {
		printJSON(t, struct {
			OK bool `json:"ok"`
			*manage.Report
		}{report.OK(), report})
		if !report.OK() {
			return errReported
		}
		return nil
	}
	fmt.Fprintf(t.out, ">>> Performing Cluster Check (using node %s)\n", addr)
	printNodes(t.out, nodes...)
	if report.Agree {
		fmt.Fprintln(t.out, "[OK] All nodes agree about slots configuration.")
	}
	printLines(t.out, "[WARNING] ", report.Warnings)
	if report.Missing == "" && report.Covered > 0 {
		fmt.Fprintln(t.out, "[OK] All 16384 slots covered.")
	}
	printLines(t.out, "[ERR] ", report.Problems)
	if !report.OK() {
		return session.Errorf(strings.Join(report.Advice, "\n"), "problems found: %d", len(report.Problems))
	}
	printLines(t.out, "Next: ", report.Advice)
	return nil
}
