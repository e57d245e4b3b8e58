package standbyctl

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
)

// planDetach plans to make a cluster writable with the data that it has, for when the archive is lost or cannot be continued.
func (p *promoter) planDetach(ctx context.Context, plan *session.Plan[Promotion]) error {
	check := func(ctx context.Context) error {
		if err := p.target.connect(ctx); err != nil || p.target.role.Writable() {
			return err
		}
		if state := p.target.role.State; state != standby.Standby {
			if p.Force {
				return nil
			}
			return session.Errorf("Nothing was changed. To cancel a switchover, omit --detach. If the archive cannot be used, stop any running "+
				"promotion, check that the other cluster refuses writes, and add --force.",
				"the cluster is %s, so another cluster may accept writes now or shortly", state)
		}
		switch at, err := p.commonPosition(ctx); {
		case err == nil:
			p.result.Time = time.UnixMilli(at.TimeMs).UTC()
		case !p.Force:
			return session.Errorf("Nothing was changed. Let sextant cluster restore --follow continue, or add --force to accept incomplete data.", "%v", err)
		default:
			p.warn("the data may be incomplete: " + err.Error())
		}
		return nil
	}
	if err := check(ctx); err != nil {
		return err
	}
	if !p.target.role.Writable() {
		plan.Warnf("no other cluster is fenced")
		plan.Warnings = append(plan.Warnings, p.memoryWarnings(ctx)...)
		plan.Stepf(">>> Let the cluster of %s accept writes, without changing the archive.", p.target.Entry)
		plan.Askf("Detach the cluster of %s from the archive, and make it writable?", p.target.Entry)
	}
	plan.Run = func(ctx context.Context) (Promotion, error) {
		defer p.disconnect()
		err := check(ctx)
		was := p.target.role
		if err != nil || was.Writable() {
			return p.result, err
		}
		if err = p.target.swapRole(ctx, was.Detach()); err == nil && !p.result.Time.IsZero() {
			if _, err := p.commonPosition(ctx); err == standbyclient.ErrNoCut {
				p.warn("a follower was applying the log, so the cluster may have a part of a transaction")
			}
		}
		return p.result, err
	}
	return nil
}
