package manage

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
)

// Status is what a node reports about its ability to serve. A field that the server does not
// report keeps its zero value, which never indicates a problem.
type Status struct {
	Protocol     int    // the Sextant cluster protocol; 0 on Redis and Valkey
	Down         string // why cluster_state is not ok
	NotServing   string // why the node does not serve as a primary
	PersistError string // the error with which it refuses writes because it cannot persist them
	InSync       int    // the in-sync copies of its shard, including the primary
	// Wait says why the node does not take over its shard, with the ways out. WaitsFor is the id of the node that it waits for.
	Wait, WaitsFor string

	Voters        []string // ids; votes are weighted, so their number does not determine the quorum
	MissingVoters []string
	QuorumLost    bool
	Reconfiguring bool // the voter configuration does not match the current roles yet
	// Isolated is true if the node has received no bus message since it started. It then cannot tell members that are gone from
	// members that have new addresses.
	Isolated bool
	// Loading is true if the node runs, but answers LOADING. With Damaged, it could not load its files, and waits for a copy.
	Loading, Damaged bool
	Witness          bool
	Seeded           bool // it has cluster-seeds, so it joins a cluster and replaces a member by itself

	stalledDisks []string // see health.Report
}

// ParseStatus reads the fields of CLUSTER INFO.
func ParseStatus(info map[string]string) Status {
	ids := func(field string) []string {
		return strings.FieldsFunc(info[field], func(r rune) bool { return r == ',' })
	}
	s := Status{Voters: ids("cluster_voters"), MissingVoters: ids("cluster_voters_missing"), QuorumLost: info["cluster_quorum"] == "lost"}
	if version, ours := info["cluster_voter_set_version"]; ours {
		s.Protocol, _ = strconv.Atoi(cmp.Or(info["cluster_protocol"], "1"))
		s.Reconfiguring = version == "0" || info["cluster_voters_settled"] == "0"
	}
	s.Isolated, s.Witness = info["cluster_stats_messages_received"] == "0", info["cluster_witness"] == "1"
	s.Seeded = info["cluster_formation_state"] != ""
	s.InSync, _ = strconv.Atoi(info["in_sync"])
	report := health.ParseReport(info)
	s.Down, s.NotServing = report.ClusterDown, report.NotServing
	s.stalledDisks = report.StalledDisks
	s.Wait, s.WaitsFor = report.Wait, info["cluster_election_waits_for"]
	return s
}

// Ready returns nil if the node with this status and view serves, and its replicas could replace
// it. Otherwise it returns the reason.
func (s Status) Ready(nodes []nodelist.Node) error {
	id, replicas := self(nodes), 0
	for i := range nodes {
		if nodes[i].Primary == id && !nodes[i].Has("fail") {
			replicas++
		}
	}
	switch {
	case s.Down != "":
		return errors.New("it reports the cluster as down: " + s.Down)
	case s.Reconfiguring:
		return errors.New("its voter configuration has not settled")
	case !ownsSlots(nodes):
	case s.NotServing != "":
		return errors.New("it is not serving: " + s.NotServing)
	case s.Protocol > 0 && replicas > 0 && s.InSync <= replicas:
		return errors.New("its replicas are not in sync yet")
	}
	return nil
}

// ownsSlots reports whether the node with this view is a primary with slots.
func ownsSlots(nodes []nodelist.Node) bool {
	me := Find(nodes, self(nodes))
	return me != nil && !me.Slots.Empty()
}

// answered reports whether the expected node replied, and not another one at its address.
func (s *Seen) answered() bool { return s.Err == "" && (s.Want == "" || s.Want == self(s.Nodes)) }

// Reachable reports whether the member with this id replied.
func Reachable(seen []Seen, id string) bool {
	return slices.ContainsFunc(seen, func(s Seen) bool { return s.Want == id && s.answered() })
}

// Gone reports whether neither the caller nor any reachable member can reach a node.
func Gone(seen []Seen, id string) bool {
	return !slices.ContainsFunc(seen, func(s Seen) bool {
		n := Find(s.Nodes, id)
		return s.answered() && n != nil && !n.Has("fail") && !n.Has("fail?") && !n.Has("noaddr")
	})
}

// SurvivingReplicas returns the reachable replicas of a primary.
func SurvivingReplicas(seen []Seen, nodes []nodelist.Node, primary string) (replicas []*nodelist.Node) {
	for i := range nodes {
		if n := &nodes[i]; n.Primary == primary && Reachable(seen, n.ID) {
			replicas = append(replicas, n)
		}
	}
	return replicas
}
