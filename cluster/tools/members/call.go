package members

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

// Selection narrows a command to some members. The zero value selects all.
type Selection struct {
	Primaries, Replicas bool     // only this role
	Nodes               []string // only these, by address or id prefix
}

// choose returns the selected members, sorted by address.
func (sel Selection) choose(ctx context.Context, nodes []nodelist.Node) (chosen []*nodelist.Node, err error) {
	named := make([]*nodelist.Node, len(sel.Nodes))
	for i, name := range sel.Nodes {
		if named[i], err = session.FindNode(ctx, nodes, name); err != nil {
			return nil, err
		}
	}
	for i := range nodes {
		switch n := &nodes[i]; {
		case n.Has("handshake"), sel.Primaries && n.Replica(), sel.Replicas && !n.Replica():
		case sel.Nodes == nil || slices.Contains(named, n):
			chosen = append(chosen, n)
		}
	}
	if len(chosen) == 0 {
		return nil, session.Errorf(session.ListAdvice, "no node matches the selection")
	}
	slices.SortFunc(chosen, func(a, b *nodelist.Node) int { return cmp.Or(cmp.Compare(a.Host, b.Host), a.Port-b.Port) })
	return chosen, nil
}

// PlanCall plans to send one command to the selected members concurrently. The plan omits the
// command's arguments, which may be secret.
func PlanCall(ctx context.Context, opts session.Options, addr string, sel Selection, argv []string) (*session.Plan[[]Reply], error) {
	if len(argv) == 0 || len(strings.Fields(argv[0])) != 1 {
		return nil, session.Errorf("Pass the command and each of its arguments separately, without quoting them together.", "invalid command name")
	}
	name := strings.ToUpper(argv[0])
	if slices.Contains([]string{"MONITOR", "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "SYNC", "PSYNC"}, name) {
		return nil, session.Errorf("Run it with redis-cli on one node.", "%s returns a stream instead of one reply", name)
	}
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	c, err := s.InspectAnyRelease(ctx, addr, session.QueryTimeout)
	if err != nil {
		return nil, err
	}
	nodes, err := sel.choose(ctx, c.Nodes)
	if err != nil {
		return nil, err
	}
	plan, replies := &session.Plan[[]Reply]{Session: s}, make([]Reply, len(nodes))
	var rs []*session.Remote
	var pending []*Reply
	for i, n := range nodes {
		replies[i] = (Reply{Node: session.Describe(c.Nodes, n)})
		if c.Reachable(n.ID) {
			rs, pending = append(rs, c.Remotes[n.ID]), append(pending, &replies[i])
			plan.Stepf("%s (%s): run %s", n.Addr(), replies[i].Role, name)
		} else {
			replies[i].Error = "not sent: " + whyUnreachable(c, n.ID)
			plan.Warnf("%s is unreachable and is skipped", n.Addr())
		}
	}
	refusals := make([]string, len(rs))
	s.Each("checking "+name, rs, func(i int, r *session.Remote) { refusals[i] = refusalOf(ctx, r, argv) })
	for i, why := range refusals {
		if why != "" { // not an error, because the result has a reply for each node
			plan.Warnf("%s will refuse %s: %s", rs[i].Addr, name, why)
		}
	}
	plan.Askf("Run %s on %s?", name, plural.Count(len(rs), "node"))
	plan.Run = func(ctx context.Context) ([]Reply, error) {
		session.Announce(ctx, rs, "call")
		s.Each("running "+name, rs, func(i int, r *session.Remote) {
			switch v, err := r.Call(ctx, 0, argv...); {
			case err == nil:
				pending[i].Value = new(Value(v))
			case v.Err() != nil:
				pending[i].Error = err.Error()
			case session.Expired(ctx):
				pending[i].Error = "timed out; the command may have run"
			default:
				pending[i].Error = "the connection failed; the command may have run"
			}
		})
		return replies, nil
	}
	return plan, nil
}

// refusalOf returns why a node would refuse a command, or "". It queues the command in a transaction that it abandons. It does not
// quote the reply, which may repeat the arguments.
func refusalOf(ctx context.Context, r *session.Remote, argv []string) string {
	probe := r.Clone()
	defer probe.Disconnect()
	if probe.Do(ctx, "MULTI") != nil {
		return ""
	}
	switch _, err := probe.Call(ctx, session.QueryTimeout, argv...); {
	case session.ErrorCode(err) == resp.NoPerm:
		return "the user lacks the permission"
	case session.Unsupported(err):
		return "the node lacks the command, or rename-command hides it"
	}
	return ""
}

func whyUnreachable(c *session.Cluster, id string) string {
	for i := range c.Seen {
		if c.Seen[i].Want == id {
			return cmp.Or(c.Seen[i].Err, "another node answers at its address")
		}
	}
	return "its address is unknown"
}
