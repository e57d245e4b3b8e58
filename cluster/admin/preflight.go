package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/resp"
)

// Up to fullMeshNodes, every node probes every other. In a larger cluster each probes the next
// probeNeighbors in the list.
const (
	fullMeshNodes  = 24
	probeNeighbors = 8
)

// survey collects the input of manage.Preflight.
func (s *session) survey(ctx context.Context, rs []*remote) ([]manage.Fact, []manage.Reach) {
	facts := make([]manage.Fact, len(rs))
	s.each("querying nodes", rs, func(i int, r *remote) {
		f := &facts[i]
		f.Addr = r.addr
		err := r.retryWhileBusy(ctx, busyTimeout, func() error { return r.readFact(ctx, f) })
		if f.Loading = isLoading(err); err != nil && !f.Loading {
			f.Err, f.NoAuth = explain(err), errorCode(err) == "NOAUTH" || errorCode(err) == "WRONGPASS"
			f.Advice = s.advice(err)
		}
	})
	reach := make([][]manage.Reach, len(rs))
	s.each("probing ports", rs, func(i int, r *remote) {
		if facts[i].Err != "" || facts[i].Server != "sextant" {
			return // CLUSTER PROBE is our own command
		}
		for hop := 1; hop < len(rs) && (len(rs) <= fullMeshNodes || hop <= probeNeighbors); hop++ {
			j := (i + hop) % len(rs)
			if facts[j].Err != "" || facts[j].CPort == 0 {
				continue
			}
			v, err := r.call(ctx, replyTimeout, "CLUSTER", "PROBE", rs[j].ip, strconv.Itoa(rs[j].port), strconv.Itoa(facts[j].CPort))
			if err == nil && len(v.Elems) == 2 {
				reach[i] = append(reach[i], manage.Reach{From: i, To: j, Client: v.Elems[0].Text(), Bus: v.Elems[1].Text()})
			}
		}
	})
	return facts, slices.Concat(reach...)
}

func (r *remote) readFact(ctx context.Context, f *manage.Fact) error {
	info, err := r.info(ctx, "INFO")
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
	state, err := r.info(ctx, "CLUSTER", "INFO")
	if err != nil {
		return err
	}
	f.Known, _ = strconv.Atoi(state["cluster_known_nodes"])
	f.Slots, _ = strconv.Atoi(state["cluster_slots_assigned"])
	keys, err := r.totalKeys(ctx)
	if err != nil && errorCode(err) == "" {
		return err
	}
	f.Keys = keys
	nodes, err := r.nodes(ctx)
	if err != nil {
		return err
	}
	self := myself(nodes)
	f.ID, f.CPort = self.ID, self.CPort
	settings := vitals{}
	for _, name := range []string{"requirepass", "masterauth", "cluster-witness"} { // Redis 6 takes one at a time
		if reply, err := r.call(ctx, queryTimeout, "CONFIG", "GET", name); err == nil {
			settings.add(reply)
		}
	}
	masterAuth, revealed := settings["masterauth"]
	f.NeedsPassword, f.NoMasterAuth = settings["requirepass"] != "", revealed && masterAuth == ""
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
	return &Error{Message: strings.Join(lines, "\n  ")}
}
