package api

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
)

const (
	// A poll of the members stays current for reportAge, or for reportAgePerNode each in a large cluster.
	reportAge        = time.Second
	reportAgePerNode = 200 * time.Millisecond
	// refusalPause replaces that for a user who may not run INFO, because each refusal is recorded in ACL LOG.
	refusalPause = time.Minute
	// reportWait is how long the overview waits for a poll before it uses the previous one.
	reportWait = 500 * time.Millisecond
	// reportExpiry is how long after its time a poll may still stand in for the next one.
	reportExpiry = 10 * time.Second
)

// memberReport is a member's report, or why there is none.
type memberReport = nodeResult[*health.Report]

// reportCache keeps the last poll of each user. Users do not share polls, because their permissions differ.
type reportCache struct {
	mu     sync.Mutex
	byUser map[string]*reportPoll // guarded by mu, as are the fields of its values
}

type reportPoll struct {
	reports []memberReport // replaced, never changed
	due     time.Time      // when the next poll may start
	running chan struct{}  // closed when the running poll ends; nil if none runs
}

// get returns a user's reports. If they are out of date, it starts poll and waits briefly for it.
func (c *reportCache) get(user string, poll func() ([]memberReport, time.Duration)) []memberReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(c.byUser, func(_ string, p *reportPoll) bool { return p.running == nil && now.Sub(p.due) > reportExpiry })
	if c.byUser == nil {
		c.byUser = map[string]*reportPoll{}
	}
	p := c.byUser[user]
	if p == nil {
		p = &reportPoll{}
		c.byUser[user] = p
	}
	if p.running == nil && now.After(p.due) {
		p.running = make(chan struct{})
		go func() {
			reports, age := poll()
			c.mu.Lock()
			defer c.mu.Unlock()
			close(p.running)
			p.reports, p.due, p.running = reports, time.Now().Add(age), nil
		}()
	}
	if running := p.running; running != nil {
		c.mu.Unlock()
		select {
		case <-running:
		case <-time.After(reportWait):
		}
		c.mu.Lock()
	}
	return p.reports
}

// memberReports returns the reports of the other members, or nil if the request may not query them.
func (s *server) memberReports(r *http.Request) []memberReport {
	user, err := s.userOrGuest(r)
	if err != nil {
		return nil
	}
	return s.reports.get(user.User, func() ([]memberReport, time.Duration) {
		ctx, cancel := context.WithTimeout(context.Background(), queryTimeout) // a member that misses it counts as down
		defer cancel()
		var others []member
		for _, m := range s.members() {
			if !m.Me {
				others = append(others, m)
			}
		}
		reports := gather(polling(ctx), s, user, others, readReport)
		for _, report := range reports {
			if report.Data != nil || report.Unreachable {
				return reports, max(reportAge, time.Duration(len(others))*reportAgePerNode)
			}
		}
		return reports, refusalPause
	})
}

func readReport(c *conn, _ member) (*health.Report, error) {
	replies, err := c.pipeline(append([]string{"INFO"}, health.Sections...), []string{"CLUSTER", "INFO"})
	if err == nil {
		err = replies[0].Err()
	}
	if err != nil {
		return nil, err
	}
	return health.ParseReport(resp.ParseInfo(replies[0].Text() + replies[1].Text())), nil
}

func (s *server) ownReport() *health.Report {
	if s.Health == nil {
		return &health.Report{}
	}
	return s.Health()
}

// visibleReport hides the errors of the archiver and the follower without a login, because they name buckets and paths. It also
// hides the text of private findings.
func visibleReport(r *health.Report, loggedIn bool) *health.Report {
	const hidden = "log in to see the error"
	if loggedIn {
		return r
	}
	r = new(*r)
	r.Published = slices.Clone(r.Published)
	for i := range r.Published {
		if f := &r.Published[i]; f.Private {
			f.Summary, f.Advice = f.Code+": log in to see the details", ""
		}
	}
	if r.ArchiveProblem != "" {
		r.ArchiveProblem = hidden
	}
	if r.Standby != nil && r.Standby.Problem != "" {
		r.Standby = new(*r.Standby)
		r.Standby.Problem = hidden
	}
	return r
}

// assess judges the cluster by this node's view, its own report and the given ones.
func (s *server) assess(v *topology.View, reports []memberReport, loggedIn bool) health.Verdict {
	c := health.FromView(v, *visibleReport(s.ownReport(), loggedIn), max(s.Settings().MinCopies, 1))
	byID := map[string]memberReport{}
	for _, r := range reports {
		byID[r.ID] = r
	}
	unlinked := map[string]bool{}
	for i := range v.Nodes {
		unlinked[v.Nodes[i].ID.String()] = !v.Nodes[i].Linked
	}
	// As in sextant cluster status, a member that does not answer counts as down before the cluster suspects it.
	for i := range c.Members {
		switch m, r := &c.Members[i], byID[c.Members[i].ID]; {
		case m.Failed || m.Unreachable != "":
		case unlinked[m.ID]:
			m.Unreachable = "its connection on the cluster bus is closed"
		case r.Data != nil && (*r.Data).Replica == m.Replica: // a report from before a failover would contradict the view
			m.Report = visibleReport(*r.Data, loggedIn)
		case r.Error == errNoTLS.Error(): // this says nothing about the member
			c.Observed = append(c.Observed, health.NodeUnreachable.Findingf(m.ID, "%s does not answer the console: %s", m.Addr, r.Error))
		case r.Unreachable && r.Error != errUnreachable.Error(): // the view is more recent than that error
			m.Unreachable = r.Error
			c.Observed = append(c.Observed, health.ObserverLimited.Findingf(m.ID,
				"%s counts as down, but is still connected to the cluster bus; if this persists, check access to its client port from the console's node", m.Addr))
		}
	}
	return health.Assess(c)
}
