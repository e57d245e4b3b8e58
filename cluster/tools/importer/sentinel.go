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

const sentinelAdvice = "Let the tool reach that replica with the source's login. If the replica is gone for good, run SENTINEL REMOVE " +
	"on every Sentinel. The source's user may need +pubsub|numsub to see that no Sentinel monitors the source."

var (
	errCannotPause = errors.New("cannot be paused")
	errIsPrimary   = errors.New("that address leads to the source's primary")
)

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

// promotableReplicas returns connections in nodes to the replicas of primary that Sentinel could promote. It fails with errCannotPause if
// one of them cannot be paused. That includes a replica that is down, because Sentinel can promote it when it returns. Any goroutine may
// call it.
func (s *sourceShard) promotableReplicas(ctx context.Context, nodes *session.Session, primary *session.Remote) (rs []*session.Remote, _ error) {
	if s.clustered {
		return nil, nil
	}
	info, err := primary.Info(ctx, "INFO")
	if err != nil || !mayHaveSentinel(ctx, primary, info) {
		return nil, err
	}
	connected := replicasIn(info)
	for _, addr := range connected {
		s.seenServers.Store(addr, true)
	}
	var addrs []string
	for addr := range s.seenServers.Range { // Sentinel also promotes a replica whose link has broken, or a former primary
		addrs = append(addrs, addr.(string))
	}
	slices.Sort(addrs)
	for _, addr := range addrs {
		r, err := promotable(ctx, nodes, addr, info["master_replid"])
		switch {
		case errors.Is(err, errIsPrimary) && !slices.Contains(connected, addr): // the cutover pauses it as the primary
		case err != nil:
			return nil, fmt.Errorf("a Sentinel may promote the source's replica %s, which %w: %s. %s",
				addr, errCannotPause, session.Explain(err), sentinelAdvice)
		case r != nil:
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
	case info["master_replid"] != history:
		return nil, errors.New("the server at that address has not synchronized with the source")
	case info["role"] == "master":
		return nil, errIsPrimary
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
