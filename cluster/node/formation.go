package node

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/formation"
	"github.com/sextantdb/sextant/cluster/internal/health"
	"github.com/sextantdb/sextant/cluster/internal/peers"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/seeds"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store"
)

// This file drives formation.Machine.

// formationCommandTimeout exceeds the time for which CLUSTER FORGET waits for the voters.
const formationCommandTimeout = 3 * time.Second

func seeded(v *Values) bool { return v.ClusterEnabled && len(v.ClusterSeeds) > 0 }

func shapeOf(v *Values) formation.Shape {
	return formation.Shape{Shards: int(v.ClusterShards), Replicas: int(v.ClusterReplicas)}
}

// formationStatus returns the zero status for a node without seeds.
func (n *Node) formationStatus() formation.Status {
	if !seeded(n.cfg.Now()) {
		return formation.Status{}
	}
	if st := n.formation.Load(); st != nil {
		return *st
	}
	return formation.Status{State: formation.Forming, Reason: "the node is starting", Stray: n.store.TotalKeys() > 0}
}

func (n *Node) formationFields() []topology.Field {
	if st := n.formationStatus(); st.State != "" {
		return append(seeds.Fields(st, shapeOf(n.cfg.Now())), affiliation(n.cfg.Now()).Fields()...)
	}
	return affiliation(n.cfg.Now()).Fields()
}

// formationFindings reports a node that is not a member yet, with the operator's choices if it depends on one.
func (n *Node) formationFindings() []health.Finding {
	st := n.formationStatus()
	if st.Reason == "" || st.State == formation.Syncing { // the health model has its own findings for replicas
		return nil
	}
	finding := health.Finding{Code: "formation-" + string(st.State), Severity: health.Warning, Summary: st.Reason, Advice: st.Advice}
	if st.State == formation.Waiting {
		finding.Severity = health.Degraded
	}
	return []health.Finding{finding}
}

// removed reports whether a seeded member has been reset. The view shows that before the next step does.
func (n *Node) removed() bool {
	state := n.formationStatus().State
	return state == formation.Removed || (state == formation.Member || state == formation.Syncing) && n.agent.View().VoterVer == 0
}

// notJoined returns why a node with seeds is not a working member of its cluster, or "".
func (n *Node) notJoined() string { return n.formationStatus().Reason }

// runFormation steps the machine until the node stops. Surveys run beside it, because a seed may take seconds to time out.
func (n *Node) runFormation() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var (
		machine    formation.Machine
		survey     *formation.Survey
		surveying  bool
		surveyedAt core.Mono
	)
	surveys := make(chan *formation.Survey, 1)
	for {
		changed, v := n.changed.next(), n.cfg.Now()
		var due <-chan time.Time
		if seeded(v) && !n.stopping() { // otherwise wait for a change of either
			now, view := agent.BootTime(), n.agent.View()
			out := machine.Step(formation.Input{
				Now: now, NodeTimeout: core.Mono(nodeTimeout(v)), Shape: shapeOf(v), View: view, Keys: n.store.TotalKeys(), Survey: survey,
			})
			n.publishFormation(out.Status)
			if !surveying && (surveyedAt == 0 || now-surveyedAt >= out.SurveyEvery) {
				surveying = true
				surveyor := n.surveyor(v, view, machine.Skips(view))
				n.goes(func() { surveys <- surveyor.Survey(ctx, seedEntries(v)) })
			}
			n.performFormation(out.Commands)
			due, changed = time.After(time.Duration(out.StepIn)), nil
		}
		survey = nil
		select {
		case <-n.quit:
			return
		case <-changed:
		case <-due:
		case survey = <-surveys:
			surveying, surveyedAt = false, agent.BootTime()
		}
	}
}

func (n *Node) performFormation(commands []core.Admin) {
	for _, c := range commands {
		switch reply := n.submitFormation(c); {
		case reply.Err != "":
			n.log.Detail("Cluster formation will repeat a refused step: {error}", zap.String("error", reply.Err))
		case c.Kind == core.AdminForget:
			n.log.Info("Forgetting node {peer_id}, which an empty node has replaced", zap.String("peer_id", c.Node))
		}
	}
}

// submitFormation returns the machine's reply to c, or the zero reply if none arrives in time.
func (n *Node) submitFormation(c core.Admin) core.AdminReply {
	var t store.Txn
	locks := c.Kind == core.AdminReplicate // no key may arrive between the count and Submit, which blocks later writes
	if locks {
		t.BeginAll(n.store, nowMs())
	}
	c.Keys = n.store.TotalKeys()
	wait := n.agent.Submit(c)
	if locks {
		t.End()
	}
	reply, _ := wait(formationCommandTimeout)
	return reply
}

// publishFormation logs a status when it changes.
func (n *Node) publishFormation(st formation.Status) {
	if old := n.formation.Swap(&st); old != nil && *old == st {
		return
	}
	text := zap.String("reason", strings.TrimSpace(st.Reason+". "+st.Advice))
	switch st.State {
	case formation.Member:
		n.log.Notice("Cluster formation: this node is a member")
	case formation.Waiting, formation.Removed:
		n.log.Warn("Cluster formation: {reason}", text)
	default:
		n.log.Info("Cluster formation: {reason}", text)
	}
}

func seedsUseTLS(v *Values) bool { return v.Port == 0 || peerConfig(v).UsesTLS(peers.Member) }

func affiliation(v *Values) seeds.Affiliation {
	return seeds.Affiliation{Name: v.ClusterName, Hostname: v.ClusterAnnounceHostname, Seeds: seedEntries(v)}
}

func seedEntries(v *Values) (entries []seeds.Entry) {
	own := uint16(v.Port)
	if seedsUseTLS(v) {
		own = uint16(v.TLSPort)
	}
	for _, entry := range v.ClusterSeeds {
		host, port, _ := config.ParseSeed(entry) // validated when it was set
		entries = append(entries, seeds.Entry{Host: host, Port: cmp.Or(port, own)})
	}
	return entries
}

func (n *Node) surveyor(v *Values, view *topology.View, skip func(string, uint16) bool) *seeds.Surveyor {
	isIPv4 := func(addr string) bool { return !strings.Contains(addr, ":") }
	s := &seeds.Surveyor{
		Self: view.Self, Endpoint: peers.Endpoint{SourceAddr: v.BindSourceAddr}, Login: peerConfig(v).NodeCredentials(), Skip: skip,
		Lookup: net.DefaultResolver.LookupNetIP, PreferIPv6: !isIPv4(v.ClusterAnnounceIP) || !slices.ContainsFunc(v.Bind, isIPv4),
	}
	if s.Affiliation = affiliation(v); view.VoterVer > 0 {
		s.Cluster = view.Cluster.String()
	}
	if seedsUseTLS(v) {
		s.Endpoint.TLS = n.tls.Dial()
	}
	return s
}
