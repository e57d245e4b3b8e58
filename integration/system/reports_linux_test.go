//go:build integration

package system

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// This file compares `sextant cluster status` and /readyz with what the test has done and the clients see.

type status struct {
	State string // empty if the tool failed
	Nodes []struct {
		ID, Health string
		Votes      int
	}
	Migrations []struct{}
	Findings   []struct{ Code, Summary string }
}

func (w *world) status(entry *node) (s status) {
	out, err := proc.Run(w.tool("status", entry.announced, "--json")...)
	require.NoError(w.t, os.WriteFile(w.path("status.json"), []byte(out), 0o644))
	if err == nil {
		require.NoError(w.t, json.Unmarshal([]byte(out), &s), out)
	}
	return s
}

func (n *node) ready() bool {
	probe := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	reply, err := probe.Get(n.httpURL + "/readyz")
	if err != nil {
		return false
	}
	defer reply.Body.Close()
	return reply.StatusCode == http.StatusOK
}

func (w *world) awaitHealthyReports() {
	for _, n := range w.nodes {
		w.within(w.recoveryLimit(), n.name+" passes /readyz", n.ready)
	}
	w.within(w.recoveryLimit(), "status reports a healthy cluster without migrations, in which all nodes vote", func() bool {
		s := w.status(w.nodes[0])
		for _, line := range s.Nodes {
			if line.Votes == 0 {
				return false
			}
		}
		return s.State == "healthy" && len(s.Migrations) == 0
	})
}

// judgeReports may run during any faults. It reads the reports before the data, so a node that catches up meanwhile causes no failure.
func (w *world) judgeReports() {
	members := filter(w.nodes, func(n *node) bool { return !w.has(n, joining) })
	responsive, asked := filter(members, (*node).responsive), time.Now()
	ready := filter(responsive, (*node).ready)
	if len(ready) == 0 && len(w.faults) == 1 && w.faults[0].tolerated && w.endpoint {
		w.fail("no node passes /readyz after a single fault, so a load balancer cannot reach the endpoint")
	}
	var s status
	// The tool would wait for a paused node, and so lengthen every pause.
	if len(responsive) > 0 && !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.paused.Load() }) {
		s = w.status(responsive[0])
	}
	w.log(fmt.Sprintf("status is %q, and %v are ready", s.State, ready))
	c := w.takeCensus()
	for _, n := range responsive {
		if q := w.overdueWrite(c, n, asked); q != nil && (slices.Contains(ready, n) || s.State == "healthy") {
			w.fail(fmt.Sprintf("%s is reported as ready or healthy, but lacks %s", n, q))
		}
	}
	for _, line := range s.Nodes {
		for _, n := range w.nodes {
			if n.ID == line.ID && !n.Running() && (line.Health == "ok" || s.State == "healthy") {
				w.fail(fmt.Sprintf("%s is down, but status calls it %s and the cluster %s", n, line.Health, s.State))
			}
		}
	}
	for _, group := range w.groups {
		if all(group, (*node).HasEnded) && s.State != "" && s.State != "down" {
			w.fail(fmt.Sprintf("all of %v are down, but status says %s", group, s.State))
		}
	}
	unaffected := !slices.ContainsFunc(w.lanes, func(l *lane) bool { return l.affected.Before(never) })
	if _, stall := w.stalls.between(w.began, never); s.State == "down" && unaffected && !w.disturbed(responsive[0]) && stall < w.timeout/2 {
		w.fail("all primaries and a quorum run, but status says down")
	}
}

// requireServiceOrReason requires that the shard of the only node that is down serves, or that status says that it waits for that node.
// A single shard may also have left all votes with the node.
func (w *world) requireServiceOrReason(absent *node) {
	entry := except(w.nodes, absent)[0]
	w.within(restartLimit*w.timeout, "the shard serves, or status says that it waits for "+absent.name, func() bool {
		if proc.Poll(w.timeout/2, func() bool { return w.serves(absent.shard) }) {
			return true
		}
		s := w.status(entry)
		for _, f := range s.Findings {
			if s.State == "down" && f.Code == "election-waiting" && strings.Contains(f.Summary, absent.announced) {
				w.log("status: " + f.Summary)
				return true
			}
		}
		return s.State == "down" && w.shards == 1 && entry.ClusterInfo("cluster_quorum") == "lost"
	})
}

// overdueWrite returns a write that a replica lacks although its serving primary acknowledged it long before asked, or nil.
func (w *world) overdueWrite(c *census, replica *node, asked time.Time) *request {
	h := c.of[replica]
	if !h.replica || h.memory == nil || replica.shard < 0 {
		return nil
	}
	if !w.strict && w.hadSlowLink(replica, asked) { // it stays in the in-sync set until it delays a commit or is no longer valid
		return nil
	}
	for _, primary := range filter(w.groups[replica.shard], func(n *node) bool { return c.of[n].serving && !w.disturbed(n) }) {
		for _, q := range w.traffic.history() {
			if q.outcome == acknowledged && q.lanes[0] == w.lanes[replica.shard] && h.memory.count(q) < c.of[primary].memory.count(q) &&
				w.stalls.elapsed(q.done, asked) > 2*w.timeout {
				return q
			}
		}
	}
	return nil
}
