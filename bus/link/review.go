package link

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
)

const (
	reviewInterval = time.Second
	maxProbes      = 8  // members probed at once
	maxDialBacks   = 64 // refused members that wait for a probe
	probeAttempts  = 3  // attempts that Probe makes when a peer times out
)

// Probe reports whether this node and the one at addr would accept each other. It creates no link.
func (n *Net) Probe(ctx context.Context, addr string) error {
	err := n.probe(ctx, addr, bus.NodeID{})
	for attempt := 1; attempt < probeAttempts && errors.Is(err, context.DeadlineExceeded); attempt++ {
		err = n.probe(ctx, addr, bus.NodeID{})
	}
	if refused, ok := errors.AsType[*refusal](err); ok && refused.reason == Myself {
		return nil
	}
	return err
}

func (n *Net) probe(ctx context.Context, addr string, expect bus.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, n.opts.HandshakeTimeout)
	defer cancel()
	nc, err := n.opts.Dial(ctx, addr)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = nc.Close() }) // on timeout or return
	if _, err = n.clientHandshake(ctx, nc, expect, ForControl, nil); err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// reviewLoop keeps the keyring and the open connections in step with the membership and the policy.
func (n *Net) reviewLoop() {
	defer n.running.Done()
	access := n.opts.Access
	var probers sync.WaitGroup
	for range maxProbes {
		probers.Go(n.probeLoop)
	}
	var tick <-chan time.Time
	if n.opts.Pulse == 0 {
		tick = time.Tick(reviewInterval)
	}
	for n.ctx.Err() == nil {
		access.Keys.flush(access.Save)
		select {
		case <-tick:
			n.review()
		case <-n.reviewDue:
			n.review()
		case <-n.ctx.Done():
		}
	}
	probers.Wait()
	access.Keys.flush(access.Save)
}

// pulseReview starts a review once per reviewInterval.
func (n *Net) pulseReview() {
	if time.Duration(n.sinceReview.Add(int64(n.opts.Pulse))) >= reviewInterval {
		n.sinceReview.Store(0)
		select {
		case n.reviewDue <- struct{}{}:
		default:
		}
	}
}

// probeLoop dials members in order to record their keys.
func (n *Net) probeLoop() {
	for {
		select {
		case member := <-n.dialBack:
			for _, addr := range member.Addrs {
				if n.probe(n.ctx, addr, member.ID) == nil {
					break
				}
			}
		case <-n.ctx.Done():
			return
		}
	}
}

// review records the keys of new members, and closes the connections that a handshake would now refuse.
func (n *Net) review() {
	access := n.opts.Access
	members, isMember := access.Members(), map[bus.NodeID]bool{}
	for _, i := range rand.Perm(len(members)) { // so that unreachable members cannot starve the others
		m := members[i]
		isMember[m.ID] = true
		if _, known := access.Keys.lookup(m.ID); known {
			continue
		}
		if c := n.standing(m.ID, ForControl); c != nil { // it joined over this connection
			access.Keys.record(m.ID, c.evidence.key)
		} else if len(n.dialBack) < maxProbes {
			n.requestProbe(m)
		}
	}
	access.Keys.retain(isMember)

	n.mu.Lock()
	conns := n.connsLocked()
	n.mu.Unlock()
	for _, c := range conns {
		key, known := access.Keys.lookup(c.peer.ID)
		keyReplaced := known && key != c.evidence.key && !c.evidence.password
		stranger := !isMember[c.peer.ID] && !c.peer.Dialed && !n.passwordStillValid(c.evidence)
		if !keyReplaced && !stranger {
			continue
		}
		if r := n.restriction(n.policy(), c.nc.RemoteAddr(), c.peer.Dialed); r != unrestricted {
			c.close(r.refusal(false))
		}
	}
}

func (n *Net) passwordStillValid(e evidence) bool {
	return e.password && slices.ContainsFunc(n.policy().Passwords, func(p Password) bool { return p.Hash == e.proved })
}

// requestProbe drops the request if too many wait: the member's next dial, or the next review, repeats it.
func (n *Net) requestProbe(member Target) {
	select {
	case n.dialBack <- member:
	default:
	}
}
