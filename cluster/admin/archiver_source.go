package admin

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/internal/tools/feed"
	"github.com/sextantdb/sextant/resp/client"
)

// archiveSource reaches one cluster through any of its nodes. It is safe for concurrent use.
type archiveSource struct {
	opts  Options
	entry string
	known atomic.Pointer[sourceMembers] // nil until use has reached the cluster
}

type sourceMembers struct {
	cluster string
	addrs   []string
}

func (a *archiveSource) clusterID() string { return a.known.Load().cluster }

// use calls f with a new session and the current members.
func (a *archiveSource) use(ctx context.Context, f func(*session, *cluster) error) (err error) {
	s := &session{Options: a.opts}
	defer s.disconnect()
	known := cmp.Or(a.known.Load(), &sourceMembers{addrs: []string{a.entry}})
	for _, addr := range known.addrs {
		var c *cluster
		var info vitals
		if c, err = s.inspect(ctx, addr, 0); err == nil {
			info, err = c.entry.info(ctx, "CLUSTER", "INFO")
		}
		switch id := info["cluster_id"]; {
		case err != nil:
		case id == "" || len(c.seen) == 0:
			err = Errorf("", "%s is not a member of a Sextant cluster", addr)
		case known.cluster != "" && id != known.cluster:
			err = permanentError{fmt.Errorf("%s now belongs to another cluster", addr)} // only the entry's error is returned
		case known.cluster != "" && c.status().QuorumLost:
			err = fmt.Errorf("%s has no quorum", addr)
		default:
			now := &sourceMembers{id, []string{c.entry.endpoint()}}
			for _, seen := range c.seen {
				if r := c.remotes[seen.Want]; r != c.entry {
					now.addrs = append(now.addrs, r.endpoint())
				}
			}
			now.addrs = append(now.addrs, a.entry) // its name may outlive all addresses
			a.known.Store(now)
			return f(s, c)
		}
	}
	return err
}

func (a *archiveSource) feed() feed.Cluster {
	return feed.Cluster{Seeds: a.known.Load().addrs, Dial: func(ctx context.Context, addr string) (*client.Client, error) {
		r, err := (&session{Options: a.opts}).resolve(ctx, addr)
		if err != nil {
			return nil, err
		}
		err = r.connect(ctx)
		return r.conn, err
	}}
}

// PlanStopArchive plans to end the continuous backup of a cluster, whose nodes then no longer retain their writes for it.
// The result says whether it had one.
func PlanStopArchive(ctx context.Context, opts Options, addr string) (*Plan[bool], error) {
	source, plan := &archiveSource{opts: opts, entry: addr}, &Plan[bool]{session: new(session)}
	var info vitals
	err := source.use(ctx, func(_ *session, c *cluster) (err error) {
		info, err = c.entry.info(ctx, "INFO", "archive")
		return err
	})
	id := info["archive_id"]
	if id != "" {
		plan.warnf("stop the archiver first, or it will start the archive again")
		plan.stepf(">>> End the archive %s. Its files stay, but continuing it needs a new base, and any standby needs a new copy.", id)
	}
	plan.apply = func(ctx context.Context) (bool, error) {
		if id == "" {
			return false, nil
		}
		return true, feed.Unregister(ctx, source.feed(), id)
	}
	return plan, err
}
