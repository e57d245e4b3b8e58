package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sextantdb/sextant/resp/client"
)

const PollInterval = 50 * time.Millisecond

// Session holds the options and connections of one command. The command's goroutine owns it.
type Session struct {
	Options
	Remotes []*Remote
}

func (s *Session) NewRemote(ip string, port int) *Remote {
	r := &Remote{IP: ip, Port: port, Opts: &s.Options}
	r.Addr = r.Endpoint()
	s.Remotes = append(s.Remotes, r)
	return r
}

// splitAddr parses host:port.
func splitAddr(addr string) (host string, port int, err error) {
	const advice = "Name the node as host:port, or with a redis:// or rediss:// URL."
	colon := strings.LastIndexByte(addr, ':') // like redis-cli, accept IPv6 without brackets
	if colon < 1 {
		return "", 0, Errorf(advice, "%q is not an address", addr)
	}
	if port, err = strconv.Atoi(addr[colon+1:]); err != nil || port < 1 || port > 65535 {
		return "", 0, Errorf(advice, "%q has no valid port", addr)
	}
	return strings.Trim(addr[:colon], "[]"), port, nil
}

// lookUp returns the addresses of host:port. IPv4 comes first, because most nodes bind only that.
func lookUp(ctx context.Context, addr string) (route client.Route, err error) {
	host, port, err := splitAddr(addr)
	if err != nil {
		return route, err
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.Unmap().String()
	}
	route, err = client.Resolve(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(port)), "")
	if err != nil || host == "" {
		return route, Errorf("Correct the name, or use the IP address.", "the host name %q cannot be resolved", host)
	}
	colons := func(addr string) int { return min(strings.Count(addr, ":"), 2) }
	slices.SortStableFunc(route.Addrs, func(a, b string) int { return colons(a) - colons(b) })
	return route, nil
}

// choose returns the first address of host:port that accepts a connection, or else its first address.
func choose(ctx context.Context, addr string) (ip string, port int, err error) {
	route, err := lookUp(ctx, addr)
	if err != nil {
		return "", 0, err
	}
	if len(route.Addrs) > 1 {
		ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
		defer cancel()
		if conn, err := route.Dial(ctx, 0); err == nil {
			_ = conn.Close()
			return splitAddr(conn.RemoteAddr().String())
		}
	}
	return splitAddr(route.Addrs[0])
}

// Resolve parses host:port and looks up the IP address, which CLUSTER MEET needs.
func (s *Session) Resolve(ctx context.Context, addr string) (*Remote, error) {
	rs, err := s.ResolveAll(ctx, []string{addr})
	if err != nil {
		return nil, err
	}
	return rs[0], nil
}

// ResolveAll is Resolve for several addresses at once.
func (s *Session) ResolveAll(ctx context.Context, addrs []string) ([]*Remote, error) {
	rs, errs := make([]*Remote, len(addrs)), make([]error, len(addrs))
	var lookups sync.WaitGroup
	for i, addr := range addrs {
		r := &Remote{Addr: addr, Opts: &s.Options}
		rs[i] = r
		host, _, _ := splitAddr(addr) // choose reports the error
		s.Names.Add(host)
		lookups.Go(func() { r.IP, r.Port, errs[i] = choose(ctx, addr) })
	}
	lookups.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	s.Remotes = append(s.Remotes, rs...)
	return rs, nil
}

// Disconnect closes all connections. The remotes stay usable.
func (s *Session) Disconnect() {
	for _, r := range s.Remotes {
		r.Disconnect()
	}
}

func (s *Session) ReportProgress(phase string, done, total int) {
	if s.Progress != nil {
		s.Progress(phase, done, total)
	}
}

// Each runs f for all remotes concurrently. Once a second it reports which have not finished.
func (s *Session) Each(phase string, rs []*Remote, f func(i int, r *Remote)) {
	done := make(chan *Remote, len(rs))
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
			s.ReportProgress(phase+waitingFor(pending), len(rs)-len(pending), len(rs))
		}
	}
}

// waitingFor names the pending nodes if they are few.
func waitingFor(pending []*Remote) string {
	if len(pending) > 2 {
		return ""
	}
	names := make([]string, len(pending))
	for i, r := range pending {
		names[i] = r.Addr
		if why := r.busy.Load(); why != nil {
			names[i] += " (" + *why + ")"
		}
	}
	return ", waiting for " + strings.Join(names, " and ")
}

// Retry is RetryWhileBusy with progress reports.
func (s *Session) Retry(ctx context.Context, phase string, r *Remote, try func() error) (err error) {
	s.Each(phase, []*Remote{r}, func(int, *Remote) { err = r.RetryWhileBusy(ctx, BusyTimeout, try) })
	return err
}

// Run sends a command that must succeed, and waits for the node if it is busy.
func (s *Session) Run(ctx context.Context, r *Remote, argv ...string) error {
	name := strings.Join(argv[:min(2, len(argv))], " ")
	if err := s.Retry(ctx, name, r, func() error { return r.Do(ctx, argv...) }); err != nil {
		return fmt.Errorf("%s failed on %s: %s", name, r.Addr, Explain(err))
	}
	return nil
}

// A Condition returns nil if it holds on a node, and otherwise the reason why it does not.
type Condition func(ctx context.Context, r *Remote) error

// PermanentError is a reason that only the operator can remove. Await gives up once a node has reported one for permanentAfter,
// which leaves a node time to retry with settings that were just corrected.
type PermanentError struct{ error }

// Permanent marks err as a PermanentError.
func Permanent(err error) error { return PermanentError{err} }

// Reason returns the error that was marked.
func (e PermanentError) Reason() error { return e.error }

const permanentAfter = 3 * time.Second

// Await polls until all conditions hold on all nodes. If ctx ends first, it reports the last reason
// that a node gave. A poll that ctx interrupted says nothing about the node, so it is reported only
// if there is no other reason.
func (s *Session) Await(ctx context.Context, phase string, rs []*Remote, conditions ...Condition) error {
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
				if err != nil && Expired(ctx) {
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
			switch _, permanent := errors.AsType[PermanentError](reasons[i]); {
			case !permanent:
				permanentSince[i] = time.Time{}
			case permanentSince[i].IsZero():
				permanentSince[i] = time.Now()
			case time.Since(permanentSince[i]) > permanentAfter:
				return fmt.Errorf("%s: %w", rs[i].Addr, reasons[i])
			}
		}
		s.ReportProgress(phase, done, len(rs))
		if done == len(rs) {
			return nil
		}
		if Pause(ctx) {
			continue
		}
		for i, err := range slices.Concat(reasons, interrupted) {
			if err != nil {
				return fmt.Errorf("timed out while %s: %s: %s", phase, rs[i%len(rs)].Addr, Explain(err))
			}
		}
	}
}

// Pause sleeps for one poll interval and reports whether ctx is still live.
func Pause(ctx context.Context) bool {
	select {
	case <-time.After(PollInterval):
	case <-ctx.Done():
	}
	return !Expired(ctx)
}

// Expired also compares the clock, because a dial can hit the deadline before ctx.Err reports it.
func Expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}
