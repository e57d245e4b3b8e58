package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/admin"
)

// verb holds the flags shared by the commands that change a cluster.
type verb struct {
	login
	yes, json bool
	timeout   time.Duration
	// planOnStdout prints the plan on standard output, like redis-cli, and omits it with --json.
	planOnStdout bool
}

func (v *verb) flags(c *cobra.Command, timeout time.Duration) {
	v.login.flags(c)
	c.Flags().BoolVarP(&v.yes, "yes", "y", false, "accept the plan without asking")
	c.Flags().BoolVar(&v.json, "json", false, "print the result as JSON")
	c.Flags().DurationVar(&v.timeout, "timeout", timeout, "time limit, not counting the wait for confirmation")
}

// execute makes a plan, shows it, asks for confirmation and applies it.
func execute[R any](t *terminal, v *verb, makePlan func(context.Context, admin.Options) (*admin.Plan[R], error)) (none R, err error) {
	bar := &progress{t: t}
	defer bar.clear()
	opts, err := v.options(t, bar)
	if err != nil {
		return none, err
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
	printLines(t.err, "[WARNING] ", plan.Warnings)
	if !v.planOnStdout {
		printLines(t.err, "", plan.Steps)
	} else if !v.json {
		printLines(t.out, "", plan.Steps)
	}
	if len(plan.Steps) > 0 && !v.yes {
		if err := confirm(t); err != nil {
			return none, err
		}
	}
	applying, cancel := context.WithTimeout(context.Background(), remaining)
	defer cancel()
	return plan.Apply(applying)
}

func confirm(t *terminal) error {
	if !t.asks {
		return admin.Errorf("Review the plan, then add --yes to accept it.", "there is no terminal to ask on; nothing was changed")
	}
	fmt.Fprint(t.err, "Can I set the above configuration? (type 'yes' to accept): ")
	line, _ := bufio.NewReader(t.in).ReadString('\n')
	if strings.TrimSpace(line) != "yes" {
		return admin.Errorf("", "not accepted; nothing was changed")
	}
	return nil
}

func printLines(w io.Writer, prefix string, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(w, prefix+line)
	}
}

// nodeList is the JSON output of create and add-node.
type nodeList struct {
	OK    bool         `json:"ok"`
	Nodes []admin.Node `json:"nodes"`
}

func printNodes(w io.Writer, nodes ...admin.Node) {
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
