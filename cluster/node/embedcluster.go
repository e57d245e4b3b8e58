package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// ClusterOptions configure an embedded cluster. The zero value is three shards of two nodes each.
type ClusterOptions struct {
	// Options apply to every node. Node i keeps its data in the subdirectory "node-i" of Dir.
	Options
	// Shards is the number of primaries. The default and minimum is 3.
	Shards int
	// NodesPerShard counts a primary and its replicas. The default is 2.
	NodesPerShard int
}

// Cluster is a cluster whose nodes all run inside the calling process. It is safe for concurrent use.
type Cluster struct {
	options Options
	dir     dataDir

	mu     sync.Mutex // guards the fields below
	nodes  []*Instance
	closed bool
}

// StartCluster starts a cluster, or resumes the one in o.Dir, and returns once all slots are served and
// all replicas are in sync. ctx bounds only the start.
func StartCluster(ctx context.Context, o ClusterOptions) (*Cluster, error) {
	if cmp.Or(o.Shards, 3) < 3 || o.NodesPerShard < 0 {
		return nil, errors.New("a cluster needs at least 3 shards, and NodesPerShard must not be negative")
	}
	dir, err := openDataDir(o.Dir)
	if err != nil {
		return nil, err
	}
	c := &Cluster{options: o.Options, dir: dir}
	if err := c.form(ctx, cmp.Or(o.Shards, 3), cmp.Or(o.NodesPerShard, 2)); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// shapeFile records the size of a cluster once it has been formed.
const shapeFile = "embedded-cluster"

func (c *Cluster) form(ctx context.Context, shards, perShard int) error {
	path, shape := filepath.Join(c.dir.path, shapeFile), fmt.Sprintf("%d shards of %d nodes", shards, perShard)
	old, err := os.ReadFile(path)
	formed := err == nil
	switch {
	case !formed && !errors.Is(err, fs.ErrNotExist):
		return err
	case formed && string(old) != shape:
		return fmt.Errorf("%s holds a cluster with %s, not %s", c.dir.path, old, shape)
	}
	for i := range shards * perShard {
		in, err := c.startNode(ctx, i)
		if err != nil {
			return fmt.Errorf("starting node %d: %w", i, err)
		}
		c.nodes = append(c.nodes, in)
	}
	login := session.Options{Password: c.nodes[0].node.cfg.Now().RequirePass}
	if _, err := members.Ensure(ctx, login, c.Addrs(), perShard-1, formed); err != nil {
		return fmt.Errorf("forming the cluster: %w", cmp.Or(ctx.Err(), err))
	}
	return config.ReplaceFile(path, shape)
}

func (c *Cluster) startNode(ctx context.Context, i int) (*Instance, error) {
	dir := dataDir{path: filepath.Join(c.dir.path, "node-"+strconv.Itoa(i)), temporary: c.dir.temporary}
	return startInstance(ctx, c.options, dir, true)
}

// Nodes returns all nodes, including stopped ones.
func (c *Cluster) Nodes() []*Instance {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.nodes)
}

// Addrs returns the client addresses of Nodes, in the same order.
func (c *Cluster) Addrs() (addrs []string) {
	for _, in := range c.Nodes() {
		addrs = append(addrs, in.Addr())
	}
	return addrs
}

// Restart closes node i if it is running and starts it again from its data directory, on the same ports
// if they are still free. It does not wait for the node to rejoin the cluster.
func (c *Cluster) Restart(ctx context.Context, i int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return errors.New("the cluster is shut down")
	}
	if i < 0 || i >= len(c.nodes) {
		return fmt.Errorf("the cluster has no node %d", i)
	}
	_ = c.nodes[i].Close() // an earlier fatal error does not prevent a restart
	in, err := c.startNode(ctx, i)
	if err == nil {
		c.nodes[i] = in
	}
	return err
}

// Shutdown calls Instance.Shutdown on all nodes at once. If it fails, Close stops the remaining nodes.
func (c *Cluster) Shutdown(ctx context.Context) error {
	if err := c.stopAll(func(in *Instance) error { return in.Shutdown(ctx) }); err != nil {
		return err
	}
	return c.dir.release()
}

// Close calls Instance.Close on all nodes. It may be called more than once.
func (c *Cluster) Close() error { return errors.Join(c.stopAll((*Instance).Close), c.dir.release()) }

func (c *Cluster) stopAll(stop func(*Instance) error) error {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	nodes := c.Nodes()
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, in := range nodes {
		wg.Go(func() {
			if err := stop(in); err != nil {
				errs[i] = fmt.Errorf("node %s: %w", in.Addr(), err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
