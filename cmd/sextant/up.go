package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/local"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// duplicateSignalWindow is how long further signals count as the first one: timeout(1) and
// service managers signal both the process and its group.
const duplicateSignalWindow = time.Second

func upCommand(t *terminal) *cobra.Command {
	var o local.Options
	var timeout time.Duration
	var asJSON, dryRun bool
	c := &cobra.Command{
		Use:   "up [-- --directive value ...]",
		Short: "Run a cluster on this machine, one process per node",
		Long: "Run a cluster on this machine, one process per node, until Ctrl-C. The data stays in the directory,\n" +
			"so the same command starts the same cluster again. Directives after -- apply to every node.\n" +
			"Each node serves the web console 5000 above its client port; -- --http-port N sets the first port, and 0 disables it.\n" +
			"Clients without cluster support use the endpoint, 4000 above; -- --cluster-endpoint-port N works the same way.\n" +
			"With -- --cluster-endpoint-reader-port N, the nodes also have reader ports, from N on.",
		RunE: func(c *cobra.Command, directives []string) (err error) {
			if len(directives) > 0 && !strings.HasPrefix(directives[0], "--") {
				return session.Errorf("Directives begin with two dashes: sextant cluster up -- --maxmemory 1gb", "unexpected argument %q", directives[0])
			}
			o.Directives = directives
			t.hideDirectives(&o)
			o.RequireShape = c.Flags().Changed("nodes") || c.Flags().Changed("replicas") || c.Flags().Changed("port")
			if dryRun {
				steps, err := local.Preview(o)
				if err != nil {
					return err
				}
				return printDryRun(t, asJSON, nil, steps)
			}
			if o.Executable, err = os.Executable(); err != nil {
				return session.Errorf("", "cannot locate this program: %v", err)
			}
			return up(t, o, timeout, asJSON)
		},
	}
	c.Flags().IntVar(&o.Nodes, "nodes", 6, "number of nodes")
	c.Flags().IntVar(&o.Replicas, "replicas", 1, "replicas of each primary")
	c.Flags().IntVarP(&o.Port, "port", "p", 7000, "client port of the first node; bus ports are 10000 above")
	c.Flags().StringVar(&o.Dir, "dir", "", "directory for data and logs (default: up-<port> in the user's state directory)")
	c.Flags().DurationVar(&timeout, "timeout", 45*time.Second, "time limit for starting the cluster")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the plan and change nothing")
	c.Flags().BoolVar(&asJSON, "json", false, "print one JSON line when the cluster is up, and one for each later event")
	return c
}

// hideDirectives removes the directives, which may contain passwords, from the process title.
func (t *terminal) hideDirectives(o *local.Options) {
	if t.setTitle == nil || len(o.Directives) == 0 {
		return
	}
	o.Dir = strings.Clone(o.Dir) // the title overwrites the memory of the arguments
	for i, word := range o.Directives {
		o.Directives[i] = strings.Clone(word)
	}
	title := fmt.Sprintf("cluster up --port %d", o.Port)
	if o.Dir != "" {
		title += " --dir " + o.Dir
	}
	t.setTitle(title)
}

// up runs the cluster until the first signal. A second signal kills the nodes.
func up(t *terminal, o local.Options, timeout time.Duration, asJSON bool) error {
	bar := &progress{t: t}
	o.Progress = bar.set
	cluster, err := local.Open(o)
	if err != nil {
		return err
	}
	first, second, release := stopSignals()
	defer release()
	if !asJSON {
		fmt.Fprintf(t.out, "Data and logs are in %s\n", cluster.Dir())
	}
	starting, cancel := context.WithTimeout(first, timeout)
	defer cancel()
	nodes, err := cluster.Start(starting)
	bar.clear()
	if first.Err() != nil {
		err = nil
	} else if err == nil {
		printUp(t, cluster, nodes, asJSON)
		err = printExits(first, t, cluster, asJSON)
	}
	switch stopErr := cluster.Stop(second); {
	case err != nil && stopErr != nil:
		return session.Errorf("", "%v\n%v", err, stopErr)
	case err != nil:
		return err
	case stopErr != nil:
		return stopErr
	case asJSON:
		printJSON(t, struct {
			Event string `json:"event"`
			Nodes int    `json:"nodes"`
		}{"stopped", cluster.Shape().Nodes})
	default:
		fmt.Fprintf(t.out, "All %d nodes have stopped.\n", cluster.Shape().Nodes)
	}
	return nil
}

// stopSignals returns contexts that end at the first and at the second request to stop.
func stopSignals() (first, second context.Context, release func()) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	first, cancelFirst := context.WithCancel(context.Background())
	second, cancelSecond := context.WithCancel(context.Background())
	go func() {
		defer cancelSecond()
		<-signals
		cancelFirst()
		start := time.Now()
		for range signals {
			if time.Since(start) >= duplicateSignalWindow {
				return
			}
		}
	}()
	return first, second, func() {
		signal.Stop(signals)
		close(signals)
	}
}

func printUp(t *terminal, cluster *local.Cluster, nodes []local.Node, asJSON bool) {
	clientFlags := fmt.Sprintf("-c -p %d", cluster.Shape().Port)
	// The last node starts as a replica, so its ports outlive the primary that the user is invited to kill.
	endpoint, reader := nodes[len(nodes)-1].Endpoint, nodes[len(nodes)-1].Reader
	// A console runs commands without a key on its own node, so it must be a primary's. The user is least likely to kill the last one.
	host := nodes[0]
	for _, n := range nodes {
		if n.Slots != "" {
			host = n
		}
	}
	console := host.Console
	if asJSON {
		printJSON(t, struct {
			Event    string       `json:"event"`
			Dir      string       `json:"dir"`
			Try      string       `json:"try"`
			OK       bool         `json:"ok"`
			Nodes    []local.Node `json:"nodes"`
			Console  string       `json:"console,omitempty"`
			Endpoint string       `json:"endpoint,omitempty"`
			Reader   string       `json:"reader,omitempty"`
		}{"up", cluster.Dir(), "redis-cli " + clientFlags, true, nodes, console, endpoint, reader})
		return
	}
	fmt.Fprintln(t.out, "The cluster is up:")
	for _, n := range nodes {
		printNodes(t.out, n.Node)
	}
	for _, n := range nodes {
		fmt.Fprintf(t.out, "  %-21s pid %-8d log %s\n", n.Addr, n.Pid, n.Log)
	}
	if endpoint != "" {
		fmt.Fprintf(t.out, "Endpoint: redis://%s (for clients without cluster support; every node has one, starting at %s)\n", endpoint, nodes[0].Endpoint)
	}
	if reader != "" {
		fmt.Fprintf(t.out, "Reader: redis://%s (for reads from replicas; every node has one, starting at %s)\n", reader, nodes[0].Reader)
	}
	if console != "" {
		fmt.Fprintf(t.out, "Console: %s (on the primary %s; every node serves it, starting at %s)\n", console, host.Addr, nodes[0].Console)
	}
	fmt.Fprintf(t.out, "Try: sextant cli %s\nKill a primary (kill -9 <pid>) to see its replica take over. Ctrl-C stops all nodes; the data stays.\n", clientFlags)
}

// printExits reports nodes that exit, until ctx ends or none is left.
func printExits(ctx context.Context, t *terminal, cluster *local.Cluster, asJSON bool) error {
	for range cluster.Shape().Nodes {
		select {
		case <-ctx.Done():
			return nil
		case e := <-cluster.Exits():
			if asJSON {
				printJSON(t, struct {
					Event string `json:"event"`
					local.Exit
				}{"ended", e})
				continue
			}
			fmt.Fprintf(t.out, "Node %d (pid %d) ended: %s. It is not restarted; sextant cluster status shows the effect.\n", e.Port, e.Pid, e.Cause)
			if e.Output != "" {
				fmt.Fprintln(t.out, e.Output)
			}
		}
	}
	return session.Errorf("Start the cluster again with the same command.", "all nodes have exited")
}
