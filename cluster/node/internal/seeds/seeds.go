// Package seeds resolves cluster-seeds and asks each address about its cluster. It uses CLUSTER INFO and CLUSTER NODES, so a seed
// may run an earlier release. It rejects the answers of other clusters' nodes, and cluster/membership/formation interprets the rest.
package seeds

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

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/formation"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
)

const (
	// timeout bounds the exchange with one address.
	timeout = 3 * time.Second
	// parallel bounds the connections in progress.
	parallel = 32
)

// The fields that a node with cluster-seeds adds to CLUSTER INFO.
const (
	fieldState         = "cluster_formation_state"
	fieldShards        = "cluster_formation_shards"
	fieldReplicas      = "cluster_formation_replicas"
	fieldReason        = "cluster_formation_reason"
	fieldReplaces      = "cluster_formation_replaces"
	fieldUnclaimedKeys = "cluster_formation_stray_keys"
)

// Fields renders a status for CLUSTER INFO.
func Fields(st formation.Status, shape formation.Shape) []topology.Field {
	fields := []topology.Field{
		{Name: fieldState, Value: string(st.State)},
		{Name: fieldShards, Value: strconv.Itoa(shape.Shards)},
		{Name: fieldReplicas, Value: strconv.Itoa(shape.Replicas)},
	}
	if st.Reason != "" { // it may quote a seed's reply
		fields = append(fields, topology.Field{Name: fieldReason, Value: strings.Join(strings.Fields(st.Reason), " ")})
	}
	if !st.Replaces.IsZero() {
		fields = append(fields, topology.Field{Name: fieldReplaces, Value: st.Replaces.String()})
	}
	if st.UnclaimedKeys {
		fields = append(fields, topology.Field{Name: fieldUnclaimedKeys, Value: "1"})
	}
	return fields
}

// Entry is a host name or IP address, and a client port.
type Entry struct {
	Host string
	Port uint16
}

// Surveyor asks the seeds on behalf of one node.
type Surveyor struct {
	Self     bus.NodeID
	Endpoint peers.Endpoint // without Addr
	Login    peers.Credentials
	Names    *Names // the same for all surveys of a node
	// PreferIPv6 selects the family for a name that has addresses of both, which lead to the same nodes.
	PreferIPv6 bool
	Skip       func(ip string, port uint16) bool

	Affiliation Affiliation
	Cluster     string // the ID of the cluster that the node has joined, or ""
}

// Survey resolves the entries and asks all their addresses. A node runs one survey at a time, and ctx must outlive it,
// because a slow lookup continues for the next one.
func (s *Surveyor) Survey(ctx context.Context, entries []Entry) *formation.Survey {
	resolved := make([][]formation.Seed, len(entries))
	s.Names.refresh(ctx, entries)
	for i, e := range entries {
		resolved[i] = s.resolve(e)
	}
	seeds := slices.DeleteFunc(slices.Concat(resolved...), func(x formation.Seed) bool { return s.Skip(x.Host, x.Port) })
	order := func(a, b formation.Seed) int {
		return cmp.Or(strings.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port))
	}
	slices.SortFunc(seeds, order)
	seeds = slices.CompactFunc(seeds, func(a, b formation.Seed) bool { return order(a, b) == 0 })
	each(len(seeds), func(i int) {
		if seed := &seeds[i]; seed.Err == "" {
			var err error
			if seed.Report, err = s.ask(ctx, seed); err != nil {
				seed.Err = brief(err)
			}
		}
	})
	return &formation.Survey{Seeds: seeds}
}

func each(n int, f func(i int)) {
	var wg sync.WaitGroup
	running := make(chan struct{}, parallel)
	for i := range n {
		running <- struct{}{}
		wg.Go(func() {
			defer func() { <-running }()
			f(i)
		})
	}
	wg.Wait()
}

// resolve returns at least one seed.
func (s *Surveyor) resolve(e Entry) (seeds []formation.Seed) {
	ips, err := s.Names.result(e.Host)
	if errors.Is(err, errLookupPending) {
		return []formation.Seed{{Host: e.Host, Port: e.Port, Unresolved: true, Err: err.Error()}}
	}
	if err != nil || len(ips) == 0 {
		return []formation.Seed{{Host: e.Host, Port: e.Port, Unresolved: true, Err: "the name does not resolve"}}
	}
	preferred := func(ip netip.Addr) bool { return ip.Unmap().Is6() == s.PreferIPv6 }
	filter := slices.ContainsFunc(ips, preferred)
	for _, ip := range ips {
		if !filter || preferred(ip) {
			seeds = append(seeds, formation.Seed{Host: ip.Unmap().String(), Port: e.Port})
		}
	}
	return seeds
}

func (s *Surveyor) ask(ctx context.Context, seed *formation.Seed) (formation.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	endpoint := s.Endpoint
	endpoint.Addr = net.JoinHostPort(seed.Host, strconv.Itoa(int(seed.Port)))
	c, err := endpoint.Dial(ctx, s.Login, timeout)
	if err != nil {
		return formation.Report{}, err
	}
	defer func() { _ = c.Close() }()
	var texts [2]string
	for i, sub := range []string{"NODES", "INFO"} { // INFO comes last, so that a cluster that forms meanwhile is noticed
		reply, err := c.DoContext(ctx, "CLUSTER", sub)
		if err == nil {
			err = reply.Err()
		}
		if err != nil {
			return formation.Report{}, err
		}
		texts[i] = reply.Text()
	}
	r, err := parseReport(texts[0], texts[1], s.Self)
	if err == nil && r.Cluster != s.Cluster {
		err = s.Affiliation.check(seed, parseAffiliation(resp.ParseInfo(texts[1])), s.Cluster != "")
	}
	return r, err
}

// parseReport reads the replies to CLUSTER NODES and CLUSTER INFO.
func parseReport(nodesText, infoText string, caller bus.NodeID) (r formation.Report, err error) {
	info := resp.ParseInfo(infoText)
	voters, ours := info["cluster_voter_set_version"]
	if !ours {
		return r, errors.New("it is not a Sextant node")
	}
	r.Cluster, r.Formed, r.Serving, r.State = info["cluster_id"], voters != "0", info["cluster_state"] == "ok", formation.State(info[fieldState])
	r.UnclaimedKeys = info[fieldUnclaimedKeys] == "1"
	r.Shape.Shards, _ = strconv.Atoi(info[fieldShards])
	r.Shape.Replicas, _ = strconv.Atoi(info[fieldReplicas])
	nodes, err := nodelist.Parse(nodesText)
	if err != nil {
		return r, err
	}
	for i := range nodes {
		n := &nodes[i]
		id, _ := bus.ParseNodeID(n.ID)
		r.KnowsCaller = r.KnowsCaller || id == caller
		if !n.Slots.Empty() {
			r.Owners = append(r.Owners, id)
		}
		if n.Has("myself") {
			r.ID, r.Port, r.BusPort = id, uint16(n.Port), uint16(n.CPort)
		}
	}
	if r.ID.IsZero() {
		return r, errors.New("its CLUSTER NODES reply does not list itself")
	}
	return r, nil
}

// brief describes a failure without the local port, so that the same failure always has the same text.
func brief(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	return fmt.Sprintf("%.200s", err)
}
