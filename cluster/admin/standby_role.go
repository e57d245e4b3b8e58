package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/membership/health"
	"github.com/sextantdb/sextant/cluster/internal/recovery/standby"
	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/feed"
)

// This file has what the archiver, the follower and a promotion share: the role of a cluster, and the end of the log.

// swapRole returns the role that a quorum has after an attempt to store next. A zero next only reads.
func (r *remote) swapRole(ctx context.Context, next standby.Role) (role standby.Role, _ error) {
	reply, err := r.call(ctx, replyTimeout, "CLUSTER", "STANDBY", "ROLE", string(standby.Encode(next)))
	if err != nil {
		return role, fmt.Errorf("%s: %w", r.addr, err)
	}
	if err = json.Unmarshal(reply.Str, &role); err == nil && next.Epoch > 0 && role != next {
		err = standby.ErrRoleChanged
	}
	return role, err
}

// progress returns a node's own idea of the role, and the positions of the slots that it can write now.
func (r *remote) progress(ctx context.Context) (p standby.Progress, _ error) {
	reply, err := r.call(ctx, queryTimeout, "CLUSTER", "STANDBY", "STATUS")
	if err == nil {
		err = json.Unmarshal(reply.Str, &p)
	}
	return p, err
}

// fence makes a cluster read-only if its generation has ended, and reports whether it did.
func (r *remote) fence(ctx context.Context, l standby.Log) (bool, error) {
	info, err := r.info(ctx, "INFO", "archive")
	if err != nil {
		return false, err
	}
	p, err := r.progress(ctx)
	next, due := p.Role.Fence(l, info[health.FieldArchiveID])
	if err == nil && due { // a stale role fails the swap
		_, err = r.swapRole(ctx, next)
	}
	return due && err == nil, err
}

func describeFence(l standby.Log) string {
	return fmt.Sprintf("cluster %s was promoted, so this cluster now refuses writes", l.Owner)
}

// drainWrites commits a read-only role in every shard, so that no failover undoes it. It returns a cut with all writes.
func drainWrites(ctx context.Context, source *archiveSource, c *cluster, role standby.Role) (feed.Position, error) {
	t, err := openStandby(ctx, c, role)
	if err != nil {
		return feed.Position{}, err
	}
	defer t.close()
	for _, l := range t.lanes {
		l.start(ctx, t.batch(l, standby.Drained))
	}
	if err := t.wait(); err != nil {
		return feed.Position{}, err
	}
	return feed.FinalCut(ctx, source.feed())
}

func positionAfter(h *archive.Header) standby.Position {
	return standby.Position{Seq: h.Seq, Hash: h.Hash, TimeMs: h.Tick.End().UnixMilli()}
}

func describeLog(head *archive.Header) standby.Log {
	next := head.Next(archive.Writes)
	l := standby.Log{Archive: head.Archive, Generation: next.Generation, Owner: next.Cluster, Final: head.Final, TimeMs: head.Tick.End().UnixMilli()}
	if head.Kind == archive.Seal {
		l.SealedBy, l.Final = head.Cluster, 0
	}
	return l
}

// listInterval is how long a logEnd goes without a listing, which costs more than a read but also finds the objects behind a hole.
const listInterval = 10 * time.Second

// logEnd tracks the newest object of a log. One goroutine owns it.
type logEnd struct {
	archive.Log
	head   archive.Header
	listed time.Time
}

var errEmptyLog = errors.New("the location has no continuous archive yet")

func (e *logEnd) refresh(ctx context.Context) error {
	const maxProbes = 4
	for i := 0; i < maxProbes && time.Since(e.listed) < listInterval; i++ {
		next, err := e.Header(ctx, e.head.Seq+1)
		if archive.IsMissing(err) {
			return nil
		} else if err != nil {
			break
		}
		e.head = next
	}
	head, err := e.Head(ctx)
	if err != nil {
		return err
	} else if head.Seq == 0 {
		return errEmptyLog
	}
	e.head, e.listed = head, time.Now()
	return nil
}

func (e *logEnd) describe() standby.Log { return describeLog(&e.head) }

// extend appends an object without a body.
func (e *logEnd) extend(ctx context.Context, h archive.Header) (err error) {
	if h, err = e.Append(ctx, &e.head, h, nil); err == nil {
		e.head = h
	}
	return err
}
