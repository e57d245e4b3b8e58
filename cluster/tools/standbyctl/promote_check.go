package standbyctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
)

// switchoverSkew is how far the standby's clocks may be behind in a switchover. Writes stop for that much longer.
const switchoverSkew = time.Second

// preflight makes those checks of prepare that change nothing.
func (p *promoter) preflight(ctx context.Context) error {
	if err := p.checkTarget(ctx); err != nil {
		return err
	} else if err := p.log.CheckWritable(); err != nil {
		return session.Permanent(fmt.Errorf("the archive cannot be written: %w", err))
	} else if p.Force {
		return p.checkBacklogKey(ctx)
	}
	return cmp.Or(p.checkKey(ctx), p.checkArchiver(ctx))
}

// checkBacklogKey decodes the first writes that the standby lacks. It passes without the key if a follower is applying them.
func (p *promoter) checkBacklogKey(ctx context.Context) error {
	at, err := p.leastPosition(ctx)
	if err != nil || p.target.role.State != standby.Standby || at.Seq < 1 {
		return err
	}
	previous, err := p.log.Header(ctx, at.Seq)
	if err != nil {
		return nil // the run reports what that means
	}
	for o, err := range p.log.After(ctx, previous, p.log.Last.Seq) {
		if err != nil {
			break
		} else if o.Bytes == 0 {
			continue
		}
		if err := o.Each(func(*archive.Record) error { return nil }); errors.As(err, new(archive.KeyError)) {
			return p.awaitFollower(ctx, err)
		}
		break
	}
	return nil
}

// followerTimeout is how long, beyond the log's interval, a promotion without the archive's key waits for a follower to advance.
const followerTimeout = 5 * time.Second

// awaitFollower returns keyErr, and marks it as permanent unless the standby advances or has the whole log.
func (p *promoter) awaitFollower(ctx context.Context, keyErr error) error {
	first, err := p.leastPosition(ctx)
	for at, end := first, time.Now().Add(followerTimeout+p.log.Last.Interval()); err == nil && at == first && at.Seq < p.log.Last.Seq; {
		if time.Now().After(end) {
			return session.Permanent(keyErr)
		}
		sleep.For(ctx, tailInterval) // the nodes send no notification
		at, err = p.leastPosition(ctx)
	}
	return keyErr
}

func (p *promoter) leastPosition(ctx context.Context) (standby.Position, error) {
	lanes, _, err := standbyclient.Survey(ctx, p.target.cluster)
	if err != nil {
		return standby.Position{}, err
	}
	return slices.MinFunc(lanes, func(a, b *standbyclient.Lane) int { return a.At.Compare(b.At) }).At, nil
}

// checkTarget fails if the target could not continue the log promptly. After the seal, a promotion cannot be cancelled.
func (p *promoter) checkTarget(ctx context.Context) error {
	if err := checkReplayPermissions(ctx, p.target.cluster, "cluster|archive"); err != nil {
		return err
	}
	_, rs := p.target.cluster.Primaries()
	err := session.OnAll(rs, func(_ int, r *session.Remote) error {
		return r.Do(ctx, "CLUSTER", "ARCHIVE", "STATUS")
	})
	if err != nil || p.Force {
		return err
	}
	if err := p.checkArchiverUsers(ctx); err != nil {
		return err
	}
	source, err := latestClock(ctx, p.source.cluster) // first, so that a delay does not count as skew
	if err != nil {
		return err
	}
	target, err := latestClock(ctx, p.target.cluster)
	if err != nil {
		return err
	}
	return checkSkew(target, source, p.log.Last.Tick.End())
}

// checkArchiverUsers fails if a user that reads the feed of a primary may not drain it. Only a switchover needs that permission,
// and the archiver would find out when the cluster is already read-only.
func (p *promoter) checkArchiverUsers(ctx context.Context) error {
	_, rs := p.source.cluster.Primaries()
	err := session.OnAll(rs, func(_ int, r *session.Remote) error {
		clients, err := r.Call(ctx, session.ReplyTimeout, "CLIENT", "LIST")
		if err != nil {
			return err
		}
		checked := map[string]bool{}
		for line := range strings.Lines(clients.Text()) {
			user := session.Attribute(line, "user")
			if session.Attribute(line, "cmd") != "cluster|archive" || checked[user] {
				continue
			}
			checked[user] = true
			if verdict, err := r.Call(ctx, session.ReplyTimeout, "ACL", "DRYRUN", user, "CLUSTER", "STANDBY", "STATUS"); err != nil {
				return err
			} else if verdict.Text() != "OK" {
				return session.Permanent(fmt.Errorf("NOPERM the archiver's user %q lacks +cluster|standby", user))
			}
		}
		return nil
	})
	if session.Rejected(err) {
		p.warn("the permissions of the archiver are not checked: " + err.Error())
		return nil
	}
	return err
}

// latestClock returns the time of the primary that is furthest ahead, which determines the tick of a cut.
func latestClock(ctx context.Context, c *session.Cluster) (time.Time, error) {
	_, rs := c.Primaries()
	micros := make([]int64, max(len(rs), 1))
	err := session.OnAll(rs, func(i int, r *session.Remote) error {
		info, err := r.Info(ctx, "INFO", "server")
		micros[i] = session.Vitals(info).Number("server_time_usec")
		return err
	})
	return time.UnixMicro(slices.Max(micros)), err
}

func checkSkew(target, source, logEnd time.Time) error {
	if behind := max(source.Sub(target), logEnd.Sub(target)); behind > switchoverSkew {
		return session.Permanent(fmt.Errorf("the standby's clocks are %v behind, and writes would stop for that long", behind.Round(time.Millisecond)))
	}
	return nil
}

func relativeToNow(t time.Time) string {
	ago := time.Since(t).Round(time.Second)
	if ago < 0 {
		return fmt.Sprintf("%v in the future", -ago)
	}
	return fmt.Sprintf("%v ago", ago)
}

// clockWarnings says how the clocks of the target change the life of the keys, whose expiry times are those of the old cluster.
func (p *promoter) clockWarnings(ctx context.Context) []string {
	warnings := p.target.cluster.ClockWarnings()
	now, err := latestClock(ctx, p.target.cluster)
	if ahead := p.log.Last.Tick.End().Sub(now); err == nil && ahead > switchoverSkew {
		warnings = append(warnings, fmt.Sprintf("the old cluster's clock was at least %v ahead of this cluster's, "+
			"so the keys that it wrote with a TTL will live that much longer", ahead.Round(time.Second)))
	}
	return warnings
}
