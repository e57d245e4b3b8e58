package clustermode

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/endpoint/gather"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/node/internal/overlay"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/forwarding"
)

const errSharedInMulti resp.Error = "ERR on the cluster endpoint, a transaction that changes shared users, libraries or settings can contain nothing else"

// storedWithProblem begins the error for a change that a quorum has saved, but that some node cannot save or apply.
const storedWithProblem = "ERR The change is stored, but there is a problem"

// handle makes the endpoint's commands change the shared state.
func (s *sharedState) handle(e *endpoint.Endpoint) {
	s.endpoint = e
	e.Handle(endpoint.Strategy{Place: dist.SharedState}, s.run)
	e.Intercept(func(u *endpoint.Unit) endpoint.Handler {
		if slices.ContainsFunc(u.Commands, s.changes) {
			return s.run
		}
		return nil
	})
}

func (s *sharedState) changes(c endpoint.Command) bool {
	return c.Cmd.Dist.Place == dist.SharedState && c.Cmd.Group != command.Search && !s.overlay.IsLocal(overlay.Call{Cmd: c.Cmd, Argv: c.Argv})
}

// run makes one change of a command or of a whole transaction.
func (s *sharedState) run(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) (err error) {
	calls := make([]overlay.Call, len(u.Commands))
	for i, queued := range u.Commands {
		call := overlay.Call{Cmd: queued.Cmd, Argv: queued.Argv}
		switch {
		case u.Multi && (len(u.Watches) > 0 || !s.changes(queued)):
			return resp.ErrExecAbortBecause(errSharedInMulti)
		case queued.Cmd.Group == command.Search: // its own handler changes the state, as on the ordinary port
			reply, err := c.ToNode(ctx, c.View().Self, endpoint.Call{Argv: queued.Argv, DB: &queued.DB, Dedicated: true})
			out.Raw(reply)
			return err
		case !s.changes(queued):
			return s.setLocally(call, out)
		case queued.Cmd.Flags&command.Write != 0 && !s.standby.Writable():
			return resp.ErrStandby
		}
		awaitFormation(ctx, c)
		if call.Flushes() {
			if call.Elsewhere, err = gather.Libraries(ctx, c); err != nil {
				return err
			}
		}
		if refusal := s.approve(ctx, c, queued.Cmd); refusal != "" {
			return refusal
		}
		calls[i] = call
	}
	begin := sync.OnceFunc(func() { // in the first attempt, because the node's items can change while the proposal is queued
		for i := range calls {
			calls[i] = s.overlay.Begin(calls[i])
		}
	})
	reply, refusal := s.change(ctx, func(d *shared.Draft) []byte {
		begin()
		reply := resp.NewWriter(nil, c.Proto())
		if u.Multi {
			reply.Array(len(calls))
		}
		for _, call := range calls {
			s.overlay.Edit(d, call, reply)
		}
		return reply.Bytes()
	})
	if refusal != "" {
		return refusal
	}
	out.Raw(reply)
	return nil
}

// awaitFormation delays an endpoint client's change while the cluster has no voters, for at most the retry time.
func awaitFormation(ctx context.Context, c *endpoint.Client) {
	for backoff := c.Backoff(); c.View().VoterVer == 0 && backoff.Wait(ctx) == nil; {
		continue
	}
}

// approve asks the other nodes before a client without a password changes their state. If this node has lost its password, the
// client could otherwise create a user that they all accept. After such a loss it asks for every client, because an anonymous one may
// have set the password that it logs in with.
func (s *sharedState) approve(ctx context.Context, c *endpoint.Client, cmd *command.Command) resp.Error {
	if !c.Login().Open() && !s.tickets.MayHaveLostPassword() {
		return ""
	}
	err := gather.Approve(ctx, c, cmd, NodeTimeout(s.Config.Now()))
	if refusal, ok := errors.AsType[resp.Error](err); ok || err == nil {
		return refusal
	}
	return resp.Errorf("CLUSTERDOWN %v", err)
}

// approval binds approve to a running command, on either port. Every handler that changes the shared state must call the result
// first, off the event loop.
func (s *sharedState) approval(c *command.Ctx) func(context.Context) resp.Error {
	client, cmd := s.endpoint.NodeClient(), c.Cmd
	if u := c.Sess.User(); u != nil {
		client = s.endpoint.ClientOf(u.Name, forwarding.LoginOf(u))
	}
	waits := c.Sess.Endpoint()
	return func(ctx context.Context) resp.Error {
		if waits {
			awaitFormation(ctx, client)
		}
		return s.approve(ctx, client, cmd)
	}
}

// setLocally runs CONFIG SET on this node. An endpoint client is never local, because a load balancer may be.
func (s *sharedState) setLocally(call overlay.Call, out *resp.Writer) error {
	params := call.Params()
	if params == nil {
		return resp.ErrSyntax
	}
	if err := s.Config.Set(params, s.filling(), false); err != "" {
		return err
	}
	out.OK()
	return nil
}

func (s *sharedState) change(ctx context.Context, edit func(*shared.Draft) []byte) (reply []byte, refusal resp.Error) {
	if s.agent.View().VoterVer == 0 {
		return nil, "CLUSTERDOWN The cluster has not formed yet"
	}
	switch outcome := s.replica.Load().Change(ctx, edit); {
	case errors.Is(outcome.Err, shared.ErrNoQuorum):
		return nil, resp.Errorf("CLUSTERDOWN %v", outcome.Err)
	case errors.Is(outcome.Err, shared.ErrTooLarge):
		return nil, resp.Errorf("ERR %v", outcome.Err)
	case outcome.Err != nil:
		return nil, resp.Errorf("INDOUBT %v", outcome.Err)
	case outcome.Problem != "":
		return nil, resp.Errorf("%s on %s", storedWithProblem, outcome.Problem)
	default:
		return outcome.Reply, ""
	}
}

// sharedCommands returns SHAREDSTATE. s is nil outside cluster mode.
func sharedCommands(s *sharedState) []command.Command {
	const flags = command.Admin | command.NoScript | command.Loading | command.Stale
	inCluster := func(run func(*sharedState, *command.Ctx)) func(*command.Ctx) {
		return func(c *command.Ctx) {
			if s == nil {
				c.Fail(resp.ErrClusterDisabled)
				return
			}
			run(s, c)
		}
	}
	return []command.Command{{
		Name: "SHAREDSTATE", Since: "7.2.0", Group: command.Server, Arity: -2,
		Doc: command.Doc{Summary: "A container for commands about the users, libraries and settings that a cluster shares.", Complexity: "Depends on subcommand."},
		Sub: []command.Command{
			{
				Name: "HELP", Since: "7.2.0", Group: command.Server, Arity: 2, Flags: command.Loading | command.Stale, Reply: "[simple...]",
				Doc: command.Doc{Summary: "Lists the subcommands.", Complexity: "O(1)"},
				Run: func(c *command.Ctx) {
					c.Help("LIST", "    List the shared users, libraries and settings.",
						"DUMP", "    Return the kind, name and value of each shared user and setting.",
						"LOAD CHECK|APPLY <kind> <name> <value> [<kind> <name> <value> ...]", "    Validate or write items from DUMP, as one change.",
						"RELEASE USER|LIBRARY|SETTING <name>", "    Return an item to the control of each node.")
				},
			},
			{
				Name: "LIST", Since: "7.2.0", Group: command.Server, Arity: 2, Flags: flags, Run: inCluster((*sharedState).list),
				Dist:  dist.Spec{Place: dist.Entry, Traits: dist.Reports},
				Reply: "[{'kind': bulk, 'name': bulk, 'version': int, 'deleted': int}...]",
				Doc:   command.Doc{Summary: "Lists the shared users, libraries and settings. Only in Sextant.", Complexity: "O(n) for n items"},
			},
			{
				Name: "DUMP", Since: "7.2.0", Group: command.Server, Arity: 2, Flags: flags, Run: inCluster((*sharedState).dump), Reply: "[bulk...]",
				Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports},
				Doc:  command.Doc{Summary: "Returns the shared users and settings, for a backup. Only in Sextant.", Complexity: "O(n) for n bytes of shared state"},
			},
			{
				Name: "LOAD", Since: "7.2.0", Group: command.Server, Arity: -6, Flags: flags | command.NoMulti, Run: inCluster((*sharedState).load),
				Audit: command.Audit{
					Objects: []command.AuditObject{command.AuditKeywords, command.AuditSharedItems},
					Actions: map[string]command.AuditKind{"CHECK": command.AuditOrdinary},
				},
				Dist: dist.Spec{Place: dist.Entry},
				Args: "(mode=CHECK|APPLY) (item=kind name value)...", Reply: "OK",
				Doc: command.Doc{Summary: "Validates or writes shared users and settings from a backup. Only in Sextant.", Complexity: "O(n) for n bytes of shared state"},
			},
			{
				Name: "RELEASE", Since: "7.2.0", Group: command.Server, Arity: 4, Flags: flags | command.NoMulti, Run: inCluster((*sharedState).release),
				Audit: command.Shows(command.AuditSharedItems),
				Dist:  dist.Spec{Place: dist.Entry},
				Args:  "(kind=USER|LIBRARY|SETTING) name", Reply: "int",
				Doc: command.Doc{Summary: "Returns a shared item to the control of each node. Only in Sextant.", Complexity: "O(n) for n bytes of shared state"},
			},
		},
	}}
}

func (s *sharedState) list(c *command.Ctx) {
	entries := s.status().State.Entries
	c.Out.Array(len(entries))
	for _, e := range entries {
		c.Out.Map(4)
		c.Out.BulkString("kind")
		c.Out.BulkString(string(e.Kind))
		c.Out.BulkString("name")
		c.Out.BulkString(string(e.Name))
		c.Out.BulkString("version")
		c.Out.Int(int64(e.Version))
		c.Out.BulkString("deleted")
		c.Out.Raw(boolReply(e.Deleted))
	}
}

func boolReply(b bool) []byte {
	if b {
		return []byte(":1\r\n")
	}
	return []byte(":0\r\n")
}

func (s *sharedState) release(c *command.Ctx) {
	kind, name := shared.Kind(strings.ToLower(string(c.Argv[2]))), string(c.Argv[3])
	if !slices.Contains([]shared.Kind{shared.User, shared.Library, shared.Setting}, kind) {
		c.Fail(resp.ErrSyntax)
		return
	}
	if canonical, ok := s.Config.Shared(name); ok && kind == shared.Setting {
		name = canonical
	}
	s.changeAndReply(c, func(d *shared.Draft) []byte { return boolReply(d.Release(kind, name)) })
}

// changeAndReply parks the client until the change is complete.
func (s *sharedState) changeAndReply(c *command.Ctx, edit func(*shared.Draft) []byte) {
	approve, ticket := s.approval(c), c.Park(command.Park{})
	s.Spawn(func() {
		if refusal := approve(context.Background()); refusal != "" {
			ticket.Finish(func(w *resp.Writer) { w.Error(refusal) })
			return
		}
		reply, refusal := s.change(context.Background(), edit)
		ticket.Finish(func(w *resp.Writer) {
			if refusal != "" {
				w.Error(refusal)
			} else {
				w.Raw(reply)
			}
		})
	})
}
