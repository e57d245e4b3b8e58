package clustermode

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/formation"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/seeds"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store"
)

// formationDriver runs a formation.Machine.
type formationDriver struct {
	// Immutable.
	host.Env
	agent *clusterAgent
	store *store.Store
	shard *host.ShardDriver
	tls   *tlsconf.Provider
	admit func(ctx context.Context, primary *topology.Node) error // see formation.Input; set before run

	published atomic.Pointer[formation.Status] // written by run
}

// formationCommandTimeout exceeds the time for which CLUSTER FORGET waits for the voters.
const formationCommandTimeout = 3 * time.Second

func seeded(v *config.Values) bool { return v.ClusterEnabled && len(v.ClusterSeeds) > 0 }

func shapeOf(v *config.Values) formation.Shape {
	return formation.Shape{Shards: int(v.ClusterShards), Replicas: int(v.ClusterReplicas)}
}

// status returns the zero status for a node without seeds.
func (f *formationDriver) status() formation.Status {
	if !seeded(f.Config.Now()) {
		return formation.Status{}
	}
	if st := f.published.Load(); st != nil {
		return *st
	}
	return formation.Status{State: formation.Forming, Reason: "the node is starting", UnclaimedKeys: f.store.TotalKeys() > 0}
}

func (f *formationDriver) fields() []topology.Field {
	fields := affiliation(f.Config.Now()).Fields()
	if st := f.status(); st.State != "" {
		return append(seeds.Fields(st, shapeOf(f.Config.Now())), fields...)
	}
	return fields
}

// findings reports a node that is not a member yet, with the operator's choices if it depends on one.
func (f *formationDriver) findings() []health.Finding {
	st := f.status()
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
func (f *formationDriver) removed() bool {
	state := f.status().State
	return state == formation.Removed || (state == formation.Member || state == formation.Syncing) && f.agent.View().VoterVer == 0
}

// run steps the machine until the node stops. Surveys run beside it, because a seed may take seconds to time out.
func (f *formationDriver) run() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var (
		machine    formation.Machine
		survey     *formation.Survey
		surveying  bool
		surveyedAt core.Mono
	)
	names := &seeds.Names{Lookup: net.DefaultResolver.LookupNetIP}
	surveys := make(chan *formation.Survey, 1)
	for {
		changed, v := f.shard.Changed(), f.Config.Now()
		var due <-chan time.Time
		if seeded(v) && f.shard.State().Phase != shard.Stopping { // otherwise wait for a change of either
			now, view := agent.BootTime(), f.agent.View()
			out := machine.Step(formation.Input{
				Now: now, NodeTimeout: core.Mono(NodeTimeout(v)), Shape: shapeOf(v), View: view, Keys: f.store.TotalKeys(), Survey: survey,
				Disposable: v.ClusterDisposableData, Admit: func(primary *topology.Node) error { return f.admit(ctx, primary) },
			})
			f.publish(out.Status)
			if !surveying && (surveyedAt == 0 || now-surveyedAt >= out.SurveyEvery) {
				surveying = true
				surveyor := f.surveyor(v, view, names, machine.Skips(view))
				f.Spawn(func() { surveys <- surveyor.Survey(ctx, seedEntries(v)) })
			}
			f.perform(out.Commands)
			due, changed = time.After(time.Duration(out.StepIn)), nil
		}
		survey = nil
		select {
		case <-f.Quit:
			return
		case <-changed:
		case <-due:
		case survey = <-surveys:
			surveying, surveyedAt = false, agent.BootTime()
		}
	}
}

func (f *formationDriver) perform(commands []core.Admin) {
	for _, c := range commands {
		switch reply := f.submit(c); {
		case reply.Err != "":
			f.Log.Detail("Cluster formation will repeat a refused step: {error}", zap.String("error", reply.Err))
		case c.Kind == core.AdminMoveSlots:
			f.Log.Warn("Taking {slots} slots without their data, because cluster-disposable-data is set", zap.Int("slots", len(c.Slots)))
		case c.Kind == core.AdminForget:
			f.Log.Info("Forgetting node {peer_id}, which an empty node has replaced", zap.String("peer_id", c.Node))
		}
	}
}

// submit returns the machine's reply to c, or the zero reply if none arrives in time.
func (f *formationDriver) submit(c core.Admin) core.AdminReply {
	var t store.Txn
	locks := c.Kind == core.AdminReplicate // no key may arrive between the count and Submit, which blocks later writes
	if locks {
		t.BeginAll(f.store, time.Now().UnixMilli())
	}
	c.Keys = f.store.TotalKeys()
	wait := f.agent.Submit(c)
	if locks {
		t.End()
	}
	reply, _ := wait(formationCommandTimeout)
	return reply
}

// publish logs a status when it changes.
func (f *formationDriver) publish(st formation.Status) {
	if old := f.published.Swap(&st); old != nil && *old == st {
		return
	}
	text := zap.String("reason", strings.TrimSpace(st.Reason+". "+st.Advice))
	switch st.State {
	case formation.Member:
		f.Log.Notice("Cluster formation: this node is a member")
	case formation.Waiting, formation.Removed:
		f.Log.Warn("Cluster formation: {reason}", text)
	default:
		f.Log.Info("Cluster formation: {reason}", text)
	}
}

func seedsUseTLS(v *config.Values) bool {
	return v.Port == 0 || host.PeerConfig(v).UsesTLS(peers.Member)
}

func affiliation(v *config.Values) seeds.Affiliation {
	return seeds.Affiliation{Name: v.ClusterName, Hostname: v.ClusterAnnounceHostname, Seeds: seedEntries(v)}
}

func seedEntries(v *config.Values) (entries []seeds.Entry) {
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

func (f *formationDriver) surveyor(v *config.Values, view *topology.View, names *seeds.Names, skip func(string, uint16) bool) *seeds.Surveyor {
	isIPv4 := func(addr string) bool { return !strings.Contains(addr, ":") }
	s := &seeds.Surveyor{
		Self: view.Self, Endpoint: peers.Endpoint{SourceAddr: v.BindSourceAddr}, Login: host.PeerConfig(v).NodeCredentials(), Skip: skip,
		Names: names, PreferIPv6: !isIPv4(v.ClusterAnnounceIP) || !slices.ContainsFunc(v.Bind, isIPv4),
	}
	s.Affiliation = affiliation(v)
	if view.VoterVer > 0 {
		s.Cluster = view.Cluster.String()
	}
	if seedsUseTLS(v) {
		s.Endpoint.TLS = f.tls.Dial()
	}
	return s
}
