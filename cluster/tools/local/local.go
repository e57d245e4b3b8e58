// Package local supervises a cluster on this machine, with one process per node. It implements
// `sextant cluster up`. The data stays in one directory, so the same cluster can be started again.
//
// The package prints nothing and handles no signals. Package members forms the cluster.
package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// Shape is the size and the ports of a cluster.
type Shape struct {
	Nodes    int `json:"nodes"`
	Replicas int `json:"replicas"` // per primary
	Port     int `json:"port"`     // the client port of the first node; the others follow
}

// Options describe a local cluster.
type Options struct {
	// Shape applies to a new cluster. An existing cluster keeps its own, unless RequireShape makes
	// a difference an error.
	Shape
	RequireShape bool

	Executable string   // the sextant binary
	Dir        string   // default: up-<port> in the user's state directory
	Directives []string // more arguments for every node
	Progress   func(phase string, done, total int)
}

// Node is a member of the cluster and its process.
type Node struct {
	session.Node
	Pid int    `json:"pid,omitempty"`
	Log string `json:"log,omitempty"`
	// Console is the URL of the node's console, if it has one.
	Console string `json:"console,omitempty"`
	// Endpoint is the address for clients without cluster support, if the node has one.
	Endpoint string `json:"endpoint,omitempty"`
	// Reader is the address of its reader port, if it has one.
	Reader string `json:"reader,omitempty"`
}

// Exit reports that the process of a node has ended.
type Exit struct {
	Port   int    `json:"port"`
	Pid    int    `json:"pid"`
	Cause  string `json:"cause"`
	Log    string `json:"log"`
	Output string `json:"-"` // its last lines, if it exited with an error
}

// Cluster is a local cluster. Call its methods from one goroutine.
type Cluster struct {
	opts     Options
	dir      *dataDir
	password string
	procs    []*process
	exits    chan Exit
}

// Open locks the directory and checks that the cluster can start. The caller must call Stop.
func Open(o Options) (*Cluster, error) {
	dir, err := openDataDir(o)
	if err != nil {
		return nil, err
	}
	if err := dir.checkStart(); err != nil {
		dir.unlock()
		return nil, err
	}
	c := &Cluster{opts: o, dir: dir, exits: make(chan Exit, dir.Nodes)}
	c.password, c.opts.Directives = withReplicaAuth(o.Directives)
	if o.Progress == nil {
		c.opts.Progress = func(string, int, int) {}
	}
	return c, nil
}

// checkStart verifies the shape, the ports and the node ids.
func (d *dataDir) checkStart() error {
	if _, err := manage.Create(make([]manage.Place, min(max(d.Nodes, 0), maxPort)), d.Replicas); err != nil {
		return session.Errorf("Use more --nodes, or fewer --replicas.", "%v", err)
	}
	if err := checkPorts(d.Shape); err != nil {
		return err
	}
	return d.checkUniqueIDs()
}

// withReplicaAuth returns the password that directives set, and adds it as masterauth if needed.
func withReplicaAuth(directives []string) (password string, all []string) {
	conf, err := node.Load(directives, os.TempDir(), strings.NewReader(""))
	if err != nil {
		return "", directives // the first node to start reports the error
	}
	value := func(name string) string { return conf.Get([][]byte{[]byte(name)})[0].Value }
	password = value("requirepass")
	if password != "" && value("masterauth") == "" {
		directives = append(slices.Clip(directives), "--masterauth", password)
	}
	return password, directives
}

// Dir returns the absolute path of the directory with the data and logs.
func (c *Cluster) Dir() string { return c.dir.path }

// Shape returns the shape in effect.
func (c *Cluster) Shape() Shape { return c.dir.Shape }

// Exits delivers one Exit for each node that ends. Nodes are not restarted.
func (c *Cluster) Exits() <-chan Exit { return c.exits }

// Start starts the nodes and returns when they serve as a cluster.
func (c *Cluster) Start(ctx context.Context) ([]Node, error) {
	consoles, err := planConsoles(c.dir.Shape, c.opts.Directives)
	if err != nil {
		return nil, err
	}
	endpoints, err := planEndpoints(c.dir.Shape, c.opts.Directives)
	if err != nil {
		return nil, err
	}
	readers, err := planReaders(c.dir.Shape, c.opts.Directives, endpoints)
	if err != nil {
		return nil, err
	}
	var addrs []string
	for i := range c.dir.Nodes {
		p, err := c.startProcess(c.dir.Port+i, consoles[i].port, endpoints[i], readers[i])
		if err != nil {
			return nil, err
		}
		c.procs, addrs = append(c.procs, p), append(addrs, loopback(p.port))
	}
	for i, p := range c.procs {
		c.opts.Progress("starting nodes", i, len(c.procs))
		if err := p.awaitReady(ctx); err != nil {
			return nil, err
		}
	}
	members, err := members.Ensure(ctx, session.Options{Password: c.password, Progress: c.opts.Progress}, addrs, c.dir.Replicas, c.dir.Formed)
	if err != nil {
		return nil, c.explain(err)
	}
	nodes := make([]Node, len(members))
	for i, m := range members {
		nodes[i] = Node{m, c.procs[i].cmd.Process.Pid, c.procs[i].log, consoles[i].url, "", ""}
		if endpoints[i] != 0 {
			nodes[i].Endpoint = loopback(endpoints[i])
		}
		if readers[i] != 0 {
			nodes[i].Reader = loopback(readers[i])
		}
	}
	return nodes, c.dir.markFormed()
}

// explain adds the likely cause or the next step to a failure to form the cluster.
func (c *Cluster) explain(err error) error {
	for _, p := range c.procs {
		if p.exited() {
			return session.Errorf(p.advice(), "node %d exited: %s\n%s\n(%v)", p.port, p.exitCause(), p.lastOutput(), err)
		}
	}
	if advised, ok := errors.AsType[*session.Error](err); ok {
		return advised
	}
	return session.Errorf("See the logs of the nodes. To start over, delete the directory "+c.dir.path, "%v", err)
}

// Stop shuts all nodes down and unlocks the directory. If ctx ends first, it kills them. An error
// names the nodes that could not save their data; no node is left running in either case.
func (c *Cluster) Stop(ctx context.Context) error {
	defer c.dir.unlock()
	// Replicas stop first. Otherwise each primary would hand over to one, and the roles would swap
	// on every restart.
	errs := make([]error, len(c.procs))
	for _, replicasOnly := range []bool{true, false} {
		var wg sync.WaitGroup
		for i, p := range c.procs {
			wg.Go(func() {
				if !p.exited() && (!replicasOnly || p.isReplica(ctx)) {
					errs[i] = p.stop(ctx)
				}
			})
		}
		wg.Wait()
	}
	var unsaved []string
	for i, err := range errs {
		if err != nil {
			unsaved = append(unsaved, fmt.Sprintf("node %d %v", c.procs[i].port, err))
		}
	}
	if len(unsaved) > 0 {
		return session.Errorf("", "all nodes have stopped, but writes since the last save may be lost: %s", strings.Join(unsaved, "; "))
	}
	return nil
}
