package endpoint

import (
	"bytes"
	"context"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store/slot"
)

// Commands returns CLUSTER FORWARD. e is nil outside cluster mode.
func Commands(e *Endpoint) []command.Command {
	return []command.Command{{
		Container: "CLUSTER", Name: "FORWARD", Since: "7.2.0", Group: command.Cluster, Arity: -4, Reply: "int | OK",
		Args:  "version:int node-id [announcement=SHARDCHANNELS subscriber-id slots] [DELIVER] [COUNT] [DECLINE link-id:int] [report=SCRIPTS sender-id scripts]",
		Audit: command.Audit{Kind: command.AuditRoutine, Objects: []command.AuditObject{command.AuditIdentifiers}},
		Flags: command.Admin | command.Loading | command.Stale | command.AllowBusy | command.NoScript | command.NoMulti,
		Doc:   command.Doc{Summary: "Opens the internal connection over which an endpoint forwards requests. Only in Sextant.", Complexity: "O(1)"},
		Dist:  dist.Spec{Traits: dist.Session},
		Run:   e.acceptLink,
	}}
}

func (e *Endpoint) acceptLink(c *command.Ctx) {
	if e == nil {
		c.Fail(resp.ErrClusterDisabled)
		return
	}
	mayForward := forwarding.MayForward(c.Cmd, c.Argv[:4], e.deps.NodeUser)
	switch user := c.Sess.User(); {
	case string(c.Argv[2]) != strconv.Itoa(forwarding.LinkVersion):
		c.Fail("ERR Unsupported version of the link protocol")
	case string(c.Argv[3]) != e.deps.View().Self.String():
		c.Fail("TRYAGAIN Another node has this address")
	case user == nil || !mayForward(user):
		c.Fail("NOPERM Only masteruser, or a user with all permissions, may forward requests")
	case len(c.Argv) == 5 && command.Is(c.Argv[4], "DELIVER"):
		ticket := c.Park(command.Park{})
		e.deps.AwaitDelivery(func() { ticket.Finish((*resp.Writer).OK) })
	case len(c.Argv) == 5 && command.Is(c.Argv[4], "COUNT"):
		ticket := c.Park(command.Park{})
		e.deps.FetchCounts(func() { ticket.Finish((*resp.Writer).OK) })
	case len(c.Argv) == 6 && command.Is(c.Argv[4], "DECLINE"):
		e.declineLink(c)
	case len(c.Argv) == 7 && command.Is(c.Argv[4], "SCRIPTS"):
		e.takeScriptReport(c)
	case len(c.Argv) > 4:
		e.takeAnnouncement(c, c.Argv[4:])
	case !e.disp.AcceptLink(c, mayForward):
		c.Fail("ERR This connection cannot forward requests")
	default:
		_, socket, _ := e.disp.Client(c.Sess.ID)
		e.loops[socket.Loop().Index()].accept(socket)
		c.Out.Int(c.Sess.ID)
	}
}

// declineLink is the owner's part of loop.recall.
func (e *Endpoint) declineLink(c *command.Ctx) {
	id, ok := c.Int(5)
	if !ok {
		return
	}
	if _, socket, found := e.disp.Client(id); found {
		dispatch.DeclineLink(socket)
	}
	c.Out.OK()
}

// HandleScriptReports sets the receiver of ReportScripts. It must be called before Start.
func (e *Endpoint) HandleScriptReports(take func(from bus.NodeID, report []byte) error) {
	e.takeReport = take
}

// ReportScripts sends another node the scripts that need one shard.
func (e *Endpoint) ReportScripts(ctx context.Context, to bus.NodeID, report []byte) error {
	argv := [][]byte{
		[]byte("CLUSTER"), []byte("FORWARD"), []byte(strconv.Itoa(forwarding.LinkVersion)), []byte(to.String()),
		[]byte("SCRIPTS"), []byte(e.deps.View().Self.String()), report,
	}
	reply, err := e.NodeClient().ToNode(ctx, to, Call{Argv: argv, Dedicated: true, Idempotent: true})
	if err != nil {
		return err
	}
	return reply.Err()
}

func (e *Endpoint) takeScriptReport(c *command.Ctx) {
	id, _ := bus.ParseNodeID(string(c.Argv[5]))
	if _, member := e.deps.View().Find(id); !member {
		c.Fail(errUnknownNode)
	} else if err := e.takeReport(id, c.Argv[6]); err != nil {
		c.Fail(resp.Errorf("ERR Invalid report of scripts: %v", err))
	} else {
		c.Out.OK()
	}
}

func (e *Endpoint) takeAnnouncement(c *command.Ctx, words [][]byte) {
	if len(words) != 3 || !command.Is(words[0], "SHARDCHANNELS") || len(words[2]) != slot.Count/8 {
		c.Fail(resp.ErrSyntax)
		return
	}
	id, _ := bus.ParseNodeID(string(words[1]))
	if _, member := e.deps.View().Find(id); !member {
		c.Fail(errUnknownNode)
		return
	}
	e.audience.update(id, bytes.Clone(words[2]), time.Now())
	c.Out.OK()
}
