package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

const clearScreen = "\x1b[H\x1b[J"

type statusVerb struct {
	login
	json, watch bool
	interval    time.Duration
}

func statusCommand(t *terminal) *cobra.Command {
	var v statusVerb
	c := &cobra.Command{
		Use:     "status ENTRY [--watch]",
		Aliases: []string{"info"},
		Short:   "Show nodes, load, migrations and the failures that the cluster would survive",
		Long: "Show all nodes with their role, load and votes, the running migrations, which node, host or zone\n" +
			"failures the cluster would survive now, and which nodes are safe to stop.\n\n" +
			"The exit status is 0 whenever the status could be read. To test health, use sextant cluster check.",
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if v.interval <= 0 {
				return errors.New("--interval must be positive")
			}
			opts, err := v.options(t, nil)
			if err != nil {
				return err
			}
			opts.Progress = nil
			return v.run(t, members.NewMonitor(opts, args[0]))
		},
	}
	v.flags(c)
	c.Flags().BoolVar(&v.json, "json", false, "print the result as JSON, one line for each update")
	c.Flags().BoolVarP(&v.watch, "watch", "w", false, "update until interrupted, through another node if ENTRY fails")
	c.Flags().DurationVarP(&v.interval, "interval", "i", 2*time.Second, "time between updates")
	return c
}

func (v *statusVerb) run(t *terminal, monitor *members.Monitor) error {
	ctx, prefix := context.Background(), ""
	if v.watch {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		prefix = "\n"
		if f, ok := t.out.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
			prefix = clearScreen
		}
	}
	for first := true; ; first = false {
		switch status, err := monitor.Status(ctx); {
		case ctx.Err() != nil:
			return nil
		case err != nil && first:
			return err
		case err != nil && v.json:
			printJSON(t, session.Error{Message: err.Error()})
		case err != nil:
			fmt.Fprintf(t.out, "%sCannot read the status at %s: %v\n", prefix, time.Now().Format(time.TimeOnly), err)
		case v.json:
			printJSON(t, status)
		default:
			fmt.Fprint(t.out, prefix+renderStatus(status))
		}
		if !v.watch {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(v.interval):
		}
	}
}
