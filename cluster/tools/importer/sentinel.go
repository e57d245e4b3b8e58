package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

// Sentinel takes the pause of a cutover for a failure, and promotes a replica. This file finds the replicas that must therefore be
// paused too.

// sentinelChannel is the channel to which every Sentinel subscribes on the servers that it monitors.
const sentinelChannel = "__sentinel__:hello"

const sentinelAdvice = "Let the tool reach that replica with the source's login, or run SENTINEL REMOVE on every Sentinel. " +
	"If there is no Sentinel, grant the source's user +pubsub|numsub."

// mayHaveSentinel is false only if the primary shows that no Sentinel monitors it. info is its INFO.
func mayHaveSentinel(ctx context.Context, primary *session.Remote, info map[string]string) bool {
	if info["pubsub_channels"] == "0" {
		return false
	}
	reply, err := primary.Call(ctx, session.QueryTimeout, "PUBSUB", "NUMSUB", sentinelChannel)
	return err != nil || len(reply.Elems) != 2 || reply.Elems[1].Int > 0
}

// replicasIn returns the addresses of the replicas in a primary's INFO. An import announces no port.
func replicasIn(info map[string]string) (addrs []string) {
	for _, name := range slices.Sorted(maps.Keys(info)) {
		if port := session.Attribute(info[name], "port"); strings.HasPrefix(name, "slave") && port != "" && port != "0" {
			addrs = append(addrs, net.JoinHostPort(session.Attribute(info[name], "ip"), port))
		}
	}
	return addrs
}

// promotableReplicas returns connections in nodes to the replicas of primary that Sentinel could promote. It fails if one of them cannot be
// paused. Any goroutine may call it.
func (s *sourceShard) promotableReplicas(ctx context.Context, nodes *session.Session, primary *session.Remote) (rs []*session.Remote, _ error) {
	if s.clustered {
		return nil, nil
	}
	info, err := primary.Info(ctx, "INFO")
	if err != nil || !mayHaveSentinel(ctx, primary, info) {
		return nil, err
	}
	connected := replicasIn(info)
	addrs := slices.Clone(connected)
	for addr := range s.seenReplicas.Range { // Sentinel also promotes a replica whose link has broken
		addrs = append(addrs, addr.(string))
	}
	slices.Sort(addrs)
	for _, addr := range slices.Compact(addrs) {
		r, err := promotable(ctx, nodes, addr, info["master_replid"])
		gone := !slices.Contains(connected, addr) && session.ErrorCode(err) == ""
		if err != nil && !gone {
			return nil, fmt.Errorf("a Sentinel may promote the source's replica %s, which cannot be paused: %s. %s", addr, session.Explain(err), sentinelAdvice)
		} else if r != nil {
			rs = append(rs, r)
		}
	}
	return rs, nil
}

// promotable returns the replica at addr, or nil if its priority is 0. history is its primary's replication id, which tells it from
// another server that has the same address as seen from here.
func promotable(ctx context.Context, s *session.Session, addr, history string) (*session.Remote, error) {
	r, err := s.Resolve(ctx, addr)
	if err != nil {
		return nil, err
	}
	switch info, err := r.Info(ctx, "INFO", "replication"); {
	case err != nil:
		return nil, err
	case info["slave_priority"] == "0":
		return nil, nil
	case info["role"] == "master" || info["master_replid"] != history:
		return nil, errors.New("the server at that address has not synchronized with the source")
	}
	if err := session.CheckPermissions(ctx, []*session.Remote{r}, "client|pause", "client|unpause"); err != nil {
		return nil, err
	}
	return r, nil
}

// planReplicaPause adds the replicas to the plan. One that cannot be paused is an error only if the cutover is automatic.
func (im *importer) planReplicaPause(ctx context.Context, plan *session.Plan[Imported]) error {
	s, source := &session.Session{Options: im.Source}, im.sources[0]
	defer s.Disconnect()
	defer source.primary.Disconnect()
	switch replicas, err := source.promotableReplicas(ctx, s, source.primary); {
	case err != nil && im.AutoCutover:
		return session.Errorf("Nothing was changed.", "the source cannot be imported: %v", err)
	case err != nil:
		plan.Warnf("a cutover will fail: %v", err)
	case len(replicas) > 0:
		plan.Stepf(">>> Also pause the replicas that Sentinel could promote: %s.", strings.Join(addrsOf(replicas), ", "))
	}
	return nil
}

func addrsOf(rs []*session.Remote) (addrs []string) {
	for _, r := range rs {
		addrs = append(addrs, r.Addr)
	}
	return addrs
}
