package standbyclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// SwapRole returns the role that a quorum has after an attempt to store next. A zero next only reads.
func SwapRole(ctx context.Context, r *session.Remote, next standby.Role) (role standby.Role, _ error) {
	reply, err := r.Call(ctx, session.ReplyTimeout, "CLUSTER", "STANDBY", "ROLE", string(standby.Encode(next)))
	if err != nil {
		return role, fmt.Errorf("%s: %w", r.Addr, err)
	}
	if err = json.Unmarshal(reply.Str, &role); err == nil && next.Epoch > 0 && role != next {
		err = standby.ErrRoleChanged
	}
	return role, err
}

// ReadProgress returns a node's own idea of the role, and the positions of the slots that it can write now.
func ReadProgress(ctx context.Context, r *session.Remote) (p standby.Progress, _ error) {
	reply, err := r.Call(ctx, session.QueryTimeout, "CLUSTER", "STANDBY", "STATUS")
	if err == nil {
		err = json.Unmarshal(reply.Str, &p)
	}
	return p, err
}

// Fence makes a cluster read-only if its generation has ended, and reports whether it did.
func Fence(ctx context.Context, r *session.Remote, l standby.Log) (bool, error) {
	info, err := r.Info(ctx, "INFO", "archive")
	if err != nil {
		return false, err
	}
	p, err := ReadProgress(ctx, r)
	next, due := p.Role.Fence(l, info[health.FieldArchiveID])
	if err == nil && due { // a stale role fails the swap
		_, err = SwapRole(ctx, r, next)
	}
	return due && err == nil, err
}

func DescribeFence(l standby.Log) string {
	return fmt.Sprintf("cluster %s was promoted, so this cluster now refuses writes", l.Owner)
}

func PositionAfter(h *archive.Header) standby.Position {
	return standby.Position{Seq: h.Seq, Hash: h.Hash, TimeMs: h.Tick.End().UnixMilli()}
}

func DescribeLog(head *archive.Header) standby.Log {
	next := head.Next(archive.Writes)
	l := standby.Log{Archive: head.Archive, Generation: next.Generation, Owner: next.Cluster, Final: head.Final, TimeMs: head.Tick.End().UnixMilli()}
	if head.Kind == archive.Seal {
		l.SealedBy, l.Final = head.Cluster, 0
	}
	return l
}

// ListInterval is how long a LogEnd goes without a listing, which costs more than a read but also finds the objects behind a hole.
const ListInterval = 10 * time.Second

// LogEnd tracks the newest object of a log. One goroutine owns it.
type LogEnd struct {
	archive.Log
	Last           archive.Header
	listed, probed time.Time
}

var ErrEmptyLog = errors.New("the location has no continuous archive yet")

// pace stretches a period that suits one object a second.
func (e *LogEnd) pace(d time.Duration) time.Duration {
	return time.Duration(float64(d) * e.Last.Interval().Seconds())
}

// Poll is Refresh for a caller that repeats it every period. It makes fewer requests if the archiver writes less often.
func (e *LogEnd) Poll(ctx context.Context, period time.Duration) error {
	if time.Since(e.probed) < e.pace(period)-period {
		return nil
	}
	err := e.Refresh(ctx)
	if err == nil {
		e.probed = time.Now()
	}
	return err
}

func (e *LogEnd) Refresh(ctx context.Context) error {
	const maxProbes = 4
	for i := 0; i < maxProbes && time.Since(e.listed) < e.pace(ListInterval); i++ {
		next, err := e.Header(ctx, e.Last.Seq+1)
		if archive.IsMissing(err) {
			return nil
		} else if err != nil {
			break
		}
		e.Last = next
	}
	head, err := e.Head(ctx)
	if err != nil {
		return err
	} else if head.Seq == 0 {
		return ErrEmptyLog
	}
	e.Last, e.listed = head, time.Now()
	return nil
}

func (e *LogEnd) Describe() standby.Log { return DescribeLog(&e.Last) }

// Extend appends an object without a body.
func (e *LogEnd) Extend(ctx context.Context, h archive.Header) (err error) {
	if h, err = e.Append(ctx, &e.Last, h, nil); err == nil {
		e.Last = h
	}
	return err
}

// FenceTimeout bounds the attempt to reach the old cluster during a forced promotion.
const FenceTimeout = 3 * time.Second
