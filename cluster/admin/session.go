package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const pollInterval = 50 * time.Millisecond

// session holds the options and connections of one command. The command's goroutine owns it.
type session struct {
	Options
	remotes []*remote
}

func (s *session) newRemote(ip string, port int) *remote {
	r := &remote{ip: ip, port: port, opts: &s.Options}
	r.addr = r.endpoint()
	s.remotes = append(s.remotes, r)
	return r
}

// resolve parses host:port and looks up the IP address, which CLUSTER MEET needs.
func (s *session) resolve(ctx context.Context, addr string) (*remote, error) {
	const advice = "Name the node as host:port, or with a redis:// or rediss:// URL."
	colon := strings.LastIndexByte(addr, ':') // like redis-cli, accept IPv6 without brackets
	if colon < 1 {
		return nil, Errorf(advice, "%q is not an address", addr)
	}
	port, err := strconv.Atoi(addr[colon+1:])
	if err != nil || port < 1 || port > 65535 {
		return nil, Errorf(advice, "%q has no valid port", addr)
	}
	host := strings.Trim(addr[:colon], "[]")
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	if err != nil || len(ips) == 0 {
		return nil, Errorf("Correct the name, or use the IP address.", "the host name %q cannot be resolved", host)
	}
	v4 := slices.IndexFunc(ips, func(ip net.IP) bool { return ip.To4() != nil }) // most nodes bind IPv4
	r := s.newRemote(ips[max(v4, 0)].String(), port)
	r.addr = addr
	return r, nil
}

func (s *session) resolveAll(ctx context.Context, addrs []string) (rs []*remote, err error) {
	rs = make([]*remote, len(addrs))
	for i, addr := range addrs {
		if rs[i], err = s.resolve(ctx, addr); err != nil {
			return nil, err
		}
	}
	return rs, nil
}

// disconnect closes all connections. The remotes stay usable.
func (s *session) disconnect() {
	for _, r := range s.remotes {
		r.disconnect()
	}
}

func (s *session) progress(phase string, done, total int) {
	if s.Progress != nil {
		s.Progress(phase, done, total)
	}
}

// each runs f for all remotes concurrently. Once a second it reports which have not finished.
func (s *session) each(phase string, rs []*remote, f func(i int, r *remote)) {
	done := make(chan *remote, len(rs))
	for i, r := range rs {
		go func() {
			f(i, r)
			done <- r
		}()
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for pending := slices.Clone(rs); len(pending) > 0; {
		select {
		case r := <-done:
			i := slices.Index(pending, r)
			pending = slices.Delete(pending, i, i+1)
		case <-tick.C:
			s.progress(phase+waitingFor(pending), len(rs)-len(pending), len(rs))
		}
	}
}

// waitingFor names the pending nodes if they are few.
func waitingFor(pending []*remote) string {
	if len(pending) > 2 {
		return ""
	}
	names := make([]string, len(pending))
	for i, r := range pending {
		names[i] = r.addr
		if why := r.busy.Load(); why != nil {
			names[i] += " (" + *why + ")"
		}
	}
	return ", waiting for " + strings.Join(names, " and ")
}

// retry is retryWhileBusy with progress reports.
func (s *session) retry(ctx context.Context, phase string, r *remote, try func() error) (err error) {
	s.each(phase, []*remote{r}, func(int, *remote) { err = r.retryWhileBusy(ctx, busyTimeout, try) })
	return err
}

// run sends a command that must succeed, and waits for the node if it is busy.
func (s *session) run(ctx context.Context, r *remote, argv ...string) error {
	name := strings.Join(argv[:min(2, len(argv))], " ")
	if err := s.retry(ctx, name, r, func() error { return r.do(ctx, argv...) }); err != nil {
		return fmt.Errorf("%s failed on %s: %s", name, r.addr, explain(err))
	}
	return nil
}

// A condition returns nil if it holds on a node, and otherwise the reason why it does not.
type condition func(ctx context.Context, r *remote) error

// permanentError is a reason that only the operator can remove. await gives up once a node has reported one for permanentAfter,
// which leaves a node time to retry with settings that were just corrected.
type permanentError struct{ error }

const permanentAfter = 3 * time.Second

// await polls until all conditions hold on all nodes. If ctx ends first, it reports the last reason
// that a node gave. A poll that ctx interrupted says nothing about the node, so it is reported only
// if there is no other reason.
func (s *session) await(ctx context.Context, phase string, rs []*remote, conditions ...condition) error {
	reasons, interrupted := make([]error, len(rs)), make([]error, len(rs))
	permanentSince := make([]time.Time, len(rs))
	for {
		var wg sync.WaitGroup
		for i, r := range rs {
			wg.Go(func() {
				var err error
				for _, holds := range conditions {
					if err = holds(ctx, r); err != nil {
						break
					}
				}
				if err != nil && expired(ctx) {
					interrupted[i] = err
				} else {
					reasons[i] = err
				}
			})
		}
		wg.Wait()
		done := 0
		for i := range rs {
			if reasons[i] == nil && interrupted[i] == nil {
				done++
			}
			switch _, permanent := errors.AsType[permanentError](reasons[i]); {
			case !permanent:
				permanentSince[i] = time.Time{}
			case permanentSince[i].IsZero():
				permanentSince[i] = time.Now()
			case time.Since(permanentSince[i]) > permanentAfter:
				return fmt.Errorf("%s: %w", rs[i].addr, reasons[i])
			}
		}
		s.progress(phase, done, len(rs))
		if done == len(rs) {
			return nil
		}
		if pause(ctx) {
			continue
		}
		for i, err := range slices.Concat(reasons, interrupted) {
			if err != nil {
				return fmt.Errorf("timed out while %s: %s: %s", phase, rs[i%len(rs)].addr, explain(err))
			}
		}
	}
}

// pause sleeps for one poll interval and reports whether ctx is still live.
func pause(ctx context.Context) bool {
	select {
	case <-time.After(pollInterval):
	case <-ctx.Done():
	}
	return !expired(ctx)
}

// expired also compares the clock, because a dial can hit the deadline before ctx.Err reports it.
func expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}
