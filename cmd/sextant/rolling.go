package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func rollingRestartCommand(t *terminal) *cobra.Command {
	var v verb
	var o members.RestartOptions
	var script string
	c := &cobra.Command{
		Use:   "rolling-restart ENTRY --exec COMMAND",
		Short: "Restart or upgrade one node at a time, without losing writes",
		Long: "Restart one node at a time, replicas first, and wait for a healthy cluster after each. A primary\n" +
			"hands its shard to a replica first and takes it back afterwards. The first failure stops the run.\n\n" +
			"COMMAND runs in sh on this machine and must stop and start the node. Its environment has\n" +
			"SEXTANT_NODE_HOST, SEXTANT_NODE_PORT, SEXTANT_NODE_ADDR, SEXTANT_NODE_ID, SEXTANT_NODE_ZONE\n" +
			"and SEXTANT_NODE_PID.",
		Example: `  sextant cluster rolling-restart 10.0.0.1:6379 --exec 'ssh "$SEXTANT_NODE_HOST" sudo systemctl restart sextant'`,
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if strings.TrimSpace(script) == "" {
				return errors.New("--exec must give the command that restarts a node")
			}
			if o.Wait <= 0 {
				return errors.New("--wait must be positive")
			}
			o.Restart = func(ctx context.Context, n members.RestartTarget) error { return runRestartScript(ctx, t, script, n) }
			lines := *t
			lines.draws = false // the command's output would break a progress bar
			nodes, err := execute(&lines, &v, func(ctx context.Context, opts session.Options) (*session.Plan[[]members.Restarted], error) {
				return members.PlanRollingRestart(ctx, opts, args[0], o)
			})
			switch {
			case err != nil:
			case v.json:
				printJSON(t, struct {
					OK    bool                `json:"ok"`
					Nodes []members.Restarted `json:"nodes"`
				}{true, nodes})
			default:
				fmt.Fprintf(t.out, "[OK] %s restarted. The cluster is healthy.\n", counted(len(nodes), "node"))
				for _, n := range nodes {
					fmt.Fprintf(t.out, "  %-21s version %s -> %s\n", n.Addr, n.OldVersion, n.NewVersion)
				}
			}
			return err
		},
	}
	v.flags(c, 24*time.Hour)
	selectionFlags(c, &o.Selection)
	c.Flags().StringVar(&script, "exec", "", "shell command that restarts one node")
	c.Flags().DurationVar(&o.Wait, "wait", members.DefaultRestartWait, "time limit for one node, until the cluster is healthy again")
	c.Flags().BoolVar(&o.AllowDowntime, "allow-downtime", false, "also restart nodes that are not safe to stop; COMMAND must stop them cleanly")
	return c
}

// runRestartScript passes the node in the environment, so that the shell never parses text from a server.
func runRestartScript(ctx context.Context, t *terminal, script string, n members.RestartTarget) error {
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", script)
	cmd.Env = append(os.Environ(), "SEXTANT_NODE_ID="+n.ID, "SEXTANT_NODE_ADDR="+n.Addr, "SEXTANT_NODE_HOST="+n.Host,
		"SEXTANT_NODE_PORT="+strconv.Itoa(n.Port), "SEXTANT_NODE_ZONE="+n.Zone, "SEXTANT_NODE_PID="+strconv.Itoa(n.PID))
	cmd.Stdout, cmd.Stderr = t.err, t.err
	if t.asks {
		cmd.Stdin = t.in // for ssh -t and sudo
	}
	switch err := cmd.Run(); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return errors.New("the --exec command timed out; it must exit after it has started the node")
	default:
		return fmt.Errorf("the --exec command failed: %w", err)
	}
}
