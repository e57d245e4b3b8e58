package feed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

type callFunc = func(ctx context.Context, argv ...string) (resp.Value, error)

// caller returns a function that sends commands to addr through r. timeout applies to the login and to the reply, but not to the
// lookup of a host name.
func caller(r *session.Remote, addr string, timeout time.Duration) callFunc {
	return func(ctx context.Context, argv ...string) (v resp.Value, err error) {
		err = r.SetAddr(addr)
		if err == nil {
			err = r.ConnectWithin(ctx, min(timeout, session.QueryTimeout))
		}
		if err == nil {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			v, err = r.Call(ctx, timeout, argv...)
		}
		if err != nil {
			return v, fmt.Errorf("%s: %w", addr, err)
		}
		return v, nil
	}
}

// query runs an action of CLUSTER ARCHIVE that replies with JSON.
func query[T cut.Status | cut.Shard](ctx context.Context, call callFunc, args ...string) (*T, error) {
	v, err := call(ctx, append([]string{"CLUSTER", "ARCHIVE"}, args...)...)
	if err != nil {
		return nil, err
	}
	if err := v.Err(); err != nil {
		return nil, err
	}
	result := new(T)
	return result, json.Unmarshal(v.Str, result)
}

// members is the cluster as one node sees it. It is immutable.
type members struct {
	entry     string              // that node's address
	primaries map[string]string   // by shard: an address, or "" if it has no primary
	replicas  map[string][]string // by shard: the addresses of its other live nodes
	owners    []string            // the addresses of the primaries with slots
}

// directory finds the primaries. One goroutine owns it.
type directory struct {
	remote  *session.Remote
	seeds   []string
	archive string   // if set, it ignores the nodes with another registration
	known   []string // the members' addresses; the first has answered last
}

var errUnregistered = errors.New("the cluster has no archive, or has registered another one")

// lookup asks one node after the other, until one reaches a quorum.
func (d *directory) lookup(ctx context.Context) (*members, error) {
	failure := errors.New("no node address is known")
	for _, addr := range slices.Concat(d.known, d.seeds) {
		m, err := d.ask(ctx, addr)
		if err == nil {
			return m, nil
		}
		if !errors.Is(failure, errUnregistered) {
			failure = err
		}
	}
	return nil, failure
}

func (d *directory) ask(ctx context.Context, addr string) (*members, error) {
	call := caller(d.remote, addr, queryTimeout)
	status, err := query[cut.Status](ctx, call, "STATUS")
	switch {
	case err != nil:
		return nil, err
	case status.Primaries == nil:
		return nil, fmt.Errorf("%s has no quorum", addr)
	case d.archive != "" && status.Archive != d.archive:
		return nil, errUnregistered
	}
	reply, err := call(ctx, "CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	nodes, err := manage.ParseNodes(reply.Text())
	if err != nil {
		return nil, err
	}
	m, addrs := &members{entry: addr, primaries: map[string]string{}, replicas: map[string][]string{}}, map[string]string{}
	d.known = []string{addr}
	for i := range nodes {
		n := &nodes[i]
		addrs[n.ID] = net.JoinHostPort(n.Host, decimal(n.Port))
		if n.Host == "" && n.Has("myself") {
			addrs[n.ID] = addr
		}
		if addrs[n.ID] != addr {
			d.known = append(d.known, addrs[n.ID])
		}
		if !n.Slots.Empty() {
			m.owners = append(m.owners, addrs[n.ID])
		}
	}
	for shard, node := range status.Primaries {
		m.primaries[shard] = addrs[node]
		for _, member := range status.Members[shard] {
			if member != node && addrs[member] != "" {
				m.replicas[shard] = append(m.replicas[shard], addrs[member])
			}
		}
	}
	return m, nil
}
