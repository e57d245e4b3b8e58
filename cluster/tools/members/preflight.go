package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

// Up to fullMeshNodes, every node probes every other. In a larger cluster each probes the next
// probeNeighbors in the list.
const (
	fullMeshNodes  = 24
	probeNeighbors = 8
)

// survey collects the input of manage.Preflight.
func survey(ctx context.Context, s *session.Session, rs []*session.Remote) ([]manage.Fact, []manage.Reach) {
	facts := make([]manage.Fact, len(rs))
	s.Each("querying nodes", rs, func(i int, r *session.Remote) {
		f := &facts[i]
		f.Addr = r.Addr
		err := r.RetryWhileBusy(ctx, session.BusyTimeout, func() error { return readFact(ctx, r, f) })
		f.Loading = session.IsLoading(err)
		if err != nil && !f.Loading {
			f.Err, f.NoAuth = session.Explain(err), session.ErrorCode(err) == "NOAUTH" || session.ErrorCode(err) == "WRONGPASS"
			f.Advice = session.Advice(&s.Options, err)
		}
	})
	reach := make([][]manage.Reach, len(rs))
	s.Each("probing ports", rs, func(i int, r *session.Remote) {
		if facts[i].Err != "" || facts[i].Server != "sextant" {
			return // CLUSTER PROBE is our own command
		}
		for hop := 1; hop < len(rs) && (len(rs) <= fullMeshNodes || hop <= probeNeighbors); hop++ {
			j := (i + hop) % len(rs)
			if facts[j].Err != "" || facts[j].CPort == 0 {
				continue
			}
			if client, bus, ok := probe(ctx, r, rs[j], facts[j].CPort); ok {
				reach[i] = append(reach[i], manage.Reach{From: i, To: j, Client: client, Bus: bus})
			}
		}
	})
	return facts, slices.Concat(reach...)
}

// probe returns the results of CLUSTER PROBE for the two ports of another node.
func probe(ctx context.Context, r *session.Remote, to *session.Remote, busPort int) (client, bus string, ok bool) {
	v, err := r.Call(ctx, session.ReplyTimeout, "CLUSTER", "PROBE", to.IP, strconv.Itoa(to.Port), strconv.Itoa(busPort))
	if err != nil || len(v.Elems) != 2 {
		return "", "", false
	}
	return v.Elems[0].Text(), v.Elems[1].Text(), true
}

// requireRelease fails if a surveyed Sextant node runs a release before oldest.
func requireRelease(facts []manage.Fact, oldest string) error {
	for _, f := range facts {
		if err := session.RequireRelease(f.Addr, f.Version, oldest); err != nil && f.Server == "sextant" {
			return err
		}
	}
	return nil
}

func readFact(ctx context.Context, r *session.Remote, f *manage.Fact) error {
	info, err := r.Info(ctx, "INFO")
	if err != nil {
		return err
	}
	f.Enabled, f.Zone = info["cluster_enabled"] == "1", info["availability_zone"]
	f.Server = cmp.Or(info["server_name"], "redis")
	f.Version = cmp.Or(info[f.Server+"_version"], info["redis_version"])
	if !f.Enabled {
		return nil
	}
	if info["loading"] == "1" {
		return resp.ErrLoading
	}
	state, err := r.Info(ctx, "CLUSTER", "INFO")
	if err != nil {
		return err
	}
	f.Known, _ = strconv.Atoi(state["cluster_known_nodes"])
	f.Slots, _ = strconv.Atoi(state["cluster_slots_assigned"])
	keys, err := r.TotalKeys(ctx)
	if err != nil && session.ErrorCode(err) == "" {
		return err
	}
	f.Keys = keys
	nodes, err := r.Nodes(ctx)
	if err != nil {
		return err
	}
	self := session.Myself(nodes)
	f.ID, f.CPort = self.ID, self.CPort
	settings := session.Vitals{}
	for _, name := range []string{"requirepass", "masterauth", "cluster-witness"} { // Redis 6 takes one at a time
		if reply, err := r.Call(ctx, session.QueryTimeout, "CONFIG", "GET", name); err == nil {
			settings.Add(reply)
		}
	}
	masterAuth, revealed := settings["masterauth"]
	f.NeedsPassword, f.NoMasterAuth = settings["requirepass"] != "", revealed && masterAuth == "" && f.Server != "sextant"
	f.LockedOut, f.Witness = f.NeedsPassword && f.NoMasterAuth, settings["cluster-witness"] == "yes" || state["cluster_witness"] == "1"
	return nil
}

func preflightError(problems []manage.Problem) error {
	checks := "checks"
	if len(problems) == 1 {
		checks = "check"
	}
	lines := []string{fmt.Sprintf("%d preflight %s failed, nothing was changed:", len(problems), checks)}
	for _, p := range problems {
		lines = append(lines, p.String())
	}
	return &session.Error{Message: strings.Join(lines, "\n  ")}
}
