package archiver

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
)

// Source reaches one cluster through any of its nodes. It is safe for concurrent use.
type Source struct {
	Opts  session.Options
	Entry string
	known atomic.Pointer[sourceMembers] // nil until use has reached the cluster
}

func (a *Source) ClusterID() string { return a.known.Load().cluster }

// Use calls f with a new session and the current members.
func (a *Source) Use(ctx context.Context, f func(*session.Session, *session.Cluster) error) (err error) {
	s := &session.Session{Options: a.Opts}
	defer s.Disconnect()
	known := cmp.Or(a.known.Load(), &sourceMembers{addrs: []string{a.Entry}})
	for _, addr := range known.addrs {
		var c *session.Cluster
		var info session.Vitals
		if c, err = s.Inspect(ctx, addr, 0); err == nil {
			info, err = c.Entry.Info(ctx, "CLUSTER", "INFO")
		}
		switch id := info["cluster_id"]; {
		case err != nil:
		case id == "" || len(c.Seen) == 0:
			err = session.Errorf("", "%s is not a member of a Sextant cluster", addr)
		case known.cluster != "" && id != known.cluster:
			err = session.Permanent(fmt.Errorf("%s now belongs to another cluster", addr)) // only the entry's error is returned
		case known.cluster != "" && c.Status().QuorumLost:
			err = fmt.Errorf("%s has no quorum", addr)
		default:
			now := &sourceMembers{id, []string{c.Entry.Endpoint()}, time.Now()}
			for _, seen := range c.Seen {
				if r := c.Remotes[seen.Want]; r != c.Entry {
					now.addrs = append(now.addrs, r.Endpoint())
				}
			}
			now.addrs = append(now.addrs, a.Entry) // its name may outlive all addresses
			a.remember(now, c.Nodes)
			return f(s, c)
		}
	}
	if known.cluster != "" && a.Opts.PasswordFile == "" && loginRejected(ctx, s, known.addrs) { // a file may still be updated
		return session.Permanent(session.Errorf("Start the command again with the current password.", "the nodes no longer accept the login"))
	}
	return err
}

// loginRejected reports whether some node rejects the credentials and none accepts them.
func loginRejected(ctx context.Context, s *session.Session, addrs []string) (rejected bool) {
	for _, addr := range addrs {
		r, err := s.Resolve(ctx, addr)
		if err == nil {
			_, err = r.Nodes(ctx)
		}
		if err == nil {
			return false
		}
		rejected = rejected || session.LoginRejected(err)
	}
	return rejected
}

func (a *Source) Feed() feed.Cluster {
	return feed.Cluster{Seeds: a.known.Load().addrs, Opts: &a.Opts}
}

// PlanStopArchive plans to end the continuous backup of a cluster, whose nodes then no longer retain their writes for it.
// The result says whether it had one.
func PlanStopArchive(ctx context.Context, opts session.Options, addr string) (*session.Plan[bool], error) {
	source, plan := &Source{Opts: opts, Entry: addr}, &session.Plan[bool]{Session: new(session.Session)}
	var info session.Vitals
	err := source.Use(ctx, func(_ *session.Session, c *session.Cluster) (err error) {
		if info, err = c.Entry.Info(ctx, "INFO", "archive"); info["archive_id"] == "" {
			return err
		}
		return session.RequireCommands(ctx, []*session.Remote{c.Entry}, "cluster|archive")
	})
	id := info["archive_id"]
	if id != "" {
		plan.Warnf("stop the archiver first, or it will start the archive again")
		plan.Stepf(">>> End the archive %s. Its files stay, but continuing it needs a new base, and any standby needs a new copy.", id)
		plan.Askf("End the archive, so that no later time can be restored?")
	}
	plan.Run = func(ctx context.Context) (bool, error) {
		if id == "" {
			return false, nil
		}
		return true, feed.Unregister(ctx, source.Feed(), id)
	}
	return plan, err
}

// DrainWrites commits a read-only role in every shard, so that no failover undoes it. It returns a cut with all writes.
func DrainWrites(ctx context.Context, source *Source, c *session.Cluster, role standby.Role) (feed.Position, error) {
	t, err := standbyclient.Open(ctx, c, role)
	if err != nil {
		return feed.Position{}, err
	}
	defer t.Close()
	for _, l := range t.Lanes {
		err = cmp.Or(err, l.Start(ctx, t.Batch(l, standby.Drained)))
	}
	if err = cmp.Or(err, t.Wait()); err != nil {
		return feed.Position{}, err
	}
	return feed.FinalCut(ctx, source.Feed())
}
