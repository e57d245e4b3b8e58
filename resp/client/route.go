package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

// nextAddressAfter is how long a connection attempt may be pending before the next address is tried too; see RFC 8305.
const nextAddressAfter = 250 * time.Millisecond

// Route is a server's address without host names. A lookup can take longer than any timeout for a connection, for example 5 s if the
// first name server is down. Callers therefore start their timeout after Resolve.
type Route struct {
	Addrs []string // in order of preference; never empty

	network string
	local   net.Addr
}

// Resolve looks up addr and the source address localAddr, which may be empty. Only ctx and the system's resolver limit its time.
func Resolve(ctx context.Context, network, addr, localAddr string) (Route, error) {
	r := Route{Addrs: []string{addr}, network: network}
	if network != "tcp" {
		return r, nil
	}
	if localAddr != "" {
		ips, err := net.DefaultResolver.LookupIPAddr(ctx, localAddr)
		if err != nil {
			return Route{}, fmt.Errorf("dial %s: source address: %w", addr, err)
		}
		source := ips[max(0, slices.IndexFunc(ips, func(a net.IPAddr) bool { return a.IP.To4() != nil }))]
		r.local = &net.TCPAddr{IP: source.IP, Zone: source.Zone}
	}
	host, port, _ := net.SplitHostPort(addr) // Dial reports a malformed address
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return r, nil
	}
	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return Route{}, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	r.Addrs = make([]string, len(ips))
	for i, ip := range ips {
		r.Addrs[i] = net.JoinHostPort(ip.String(), port)
	}
	return r, nil
}

// Dial returns the first connection that one of the addresses accepts, or else the error of the first address. keepAlive is that of
// net.Dialer.
func (r Route) Dial(ctx context.Context, keepAlive time.Duration) (net.Conn, error) {
	d := net.Dialer{LocalAddr: r.local, KeepAlive: keepAlive}
	if len(r.Addrs) == 1 {
		return d.DialContext(ctx, r.network, r.Addrs[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	returned := make(chan struct{})
	defer close(returned)
	conns, errs := make(chan net.Conn), make([]error, len(r.Addrs))
	failed := make(chan struct{}, len(r.Addrs))
	attempt := func(i int) {
		conn, err := d.DialContext(ctx, r.network, r.Addrs[i])
		if err != nil {
			errs[i] = err
			failed <- struct{}{}
			return
		}
		select {
		case conns <- conn:
		case <-returned:
			_ = conn.Close()
		}
	}
	for started, failures := 0, 0; failures < len(r.Addrs); {
		var next <-chan time.Time
		if started < len(r.Addrs) {
			go attempt(started)
			started++
			next = time.After(nextAddressAfter)
		}
		select {
		case conn := <-conns:
			return conn, nil
		case <-failed:
			failures++
		case <-next:
		}
	}
	sameFamilyAsSource := func(err error) bool {
		_, mismatch := errors.AsType[*net.AddrError](err)
		return !mismatch
	}
	return nil, errs[max(0, slices.IndexFunc(errs, sameFamilyAsSource))]
}
