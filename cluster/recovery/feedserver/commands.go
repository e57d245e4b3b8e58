package feedserver

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

const maxTextBytes = 1024

// Commands returns CLUSTER ARCHIVE. s is nil outside cluster mode.
func Commands(s *Service) []command.Command {
	return []command.Command{{
		Container: "CLUSTER", Name: "ARCHIVE", Since: "7.2.0", Group: command.Cluster, Arity: -3,
		Audit: command.Audit{
			Objects: []command.AuditObject{command.AuditKeywords, command.AuditNothing},
			Actions: map[string]command.AuditKind{
				"STATUS": command.AuditOrdinary,
				"READ":   command.AuditRoutine, "RETAINED": command.AuditRoutine, "CUT": command.AuditRoutine, "ACK": command.AuditRoutine, "REPORT": command.AuditRoutine,
			},
		},
		Flags: command.Admin | command.NoScript | command.NoMulti | command.Stale,
		Args:  "(action=STATUS|REGISTER|UNREGISTER|READ|RETAINED|CUT|ACK|REPORT) [argument]...", Reply: "OK | int | bulk | [bulk, int, int, bulk]",
		Doc: command.Doc{Summary: "Registers an archive and serves its feed. Used by sextant cluster backup. Only in Sextant.", Complexity: "O(n) for n bytes to send"},
		Run: s.serve,
	}}
}

func (s *Service) serve(c *command.Ctx) {
	if s == nil {
		c.Fail(resp.ErrClusterDisabled)
		return
	}
	if !s.deps.Permits(c, "psync", "?", "-1") { // applications often have +cluster, and the feed has all data
		return
	}
	var args []string
	for _, arg := range c.Argv[3:] {
		args = append(args, string(arg))
	}
	var refusal resp.Error
	switch action := strings.ToUpper(string(c.Argv[2])); {
	case action == "STATUS" && len(args) == 0:
		c.Out.Bulk(encode(s.status()))
	case (action == "REGISTER" || action == "UNREGISTER") && len(args) == 1:
		approve := s.deps.Approval(c)
		s.background(c, func() (func(*resp.Writer), resp.Error) {
			if refusal := approve(s.lifetime); refusal != "" {
				return nil, refusal
			}
			return (*resp.Writer).OK, s.register(args[0], action == "REGISTER")
		})
	case action == "READ" && len(args) == 5:
		refusal = s.serveRead(c, args, s.read)
	case action == "RETAINED" && len(args) == 5:
		refusal = s.serveRead(c, args, s.readRetained)
	case action == "CUT" && len(args) == 4:
		refusal = s.serveCut(c, args)
	case action == "ACK" && len(args) == 7:
		refusal = s.serveAck(c, args)
	case action == "REPORT" && len(args) == 1:
		s.reportFailure(args[0])
		c.Out.OK()
	default:
		refusal = resp.ErrSyntax
	}
	if refusal != "" {
		c.Fail(refusal)
	}
}

// background runs work that blocks, and replies with its result.
func (s *Service) background(c *command.Ctx, work func() (func(*resp.Writer), resp.Error)) {
	ticket := c.Park(command.Park{})
	s.deps.Spawn(func() {
		reply, refusal := work()
		if refusal != "" {
			reply = func(w *resp.Writer) { w.Error(refusal) }
		}
		ticket.Finish(reply)
	})
}

// parse reads "archive history offset number...".
func (s *Service) parse(args []string) (at cut.Cursor, numbers []int64, _ resp.Error) {
	for _, word := range args[2:] {
		n, err := strconv.ParseUint(word, 10, 56)
		if err != nil {
			return at, nil, resp.ErrNotInteger
		}
		numbers = append(numbers, int64(n))
	}
	if a := s.archive.Load(); a == nil || a.name != args[0] {
		return at, nil, "TRYAGAIN That archive is not registered on this node"
	}
	return cut.Cursor{History: args[1], Offset: numbers[0]}, numbers[1:], ""
}

func (s *Service) serveRead(c *command.Ctx, args []string, read func(string, cut.Cursor, int64) (*horizon, []byte, resp.Error)) resp.Error {
	at, n, refusal := s.parse(args[:4])
	if refusal != "" {
		return refusal
	}
	s.background(c, func() (func(*resp.Writer), resp.Error) {
		defer s.reads.Add(-1)
		if s.reads.Add(1) > maxReads {
			return nil, "TRYAGAIN Too many clients are reading the archive feed"
		}
		h, data, refusal := read(args[4], at, n[0])
		return func(w *resp.Writer) {
			w.Array(4)
			w.BulkString(h.History)
			w.Int(h.Offset)
			w.Int(int64(h.now))
			w.Bulk(data)
		}, refusal
	})
	return ""
}

func (s *Service) serveCut(c *command.Ctx, args []string) resp.Error {
	at, n, refusal := s.parse(args)
	if refusal != "" {
		return refusal
	}
	s.background(c, func() (func(*resp.Writer), resp.Error) {
		part, refusal := s.cutAt(at, cut.Tick(n[0]))
		return func(w *resp.Writer) { w.Bulk(encode(part)) }, refusal
	})
	return ""
}

func (s *Service) serveAck(c *command.Ctx, args []string) resp.Error {
	at, n, refusal := s.parse(args[:6])
	if refusal != "" {
		return refusal
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.progress.report(cut.Tick(n[0]).End(), n[1], args[6][:min(len(args[6]), maxTextBytes)])
	if _, continues := s.deps.Journal.Continues(at.History, at.Offset); continues {
		s.mu.retention.advance(at.Offset)
		s.mu.drain.archived(uint64(n[2]))
	}
	c.Out.Int(time.Now().UnixMilli())
	return ""
}

func (s *Service) status() *cut.Status {
	v, h := s.view.Load(), s.horizon()
	status := &cut.Status{Tick: h.now, End: h.Cursor, Slots: v.Nodes[v.Me].SlotCount, Assigned: v.Assigned}
	if a := s.archive.Load(); a != nil {
		status.ID, status.Archive = a.id, a.name
	}
	if !v.Complete || !v.HasQuorum {
		return status
	}
	status.Primaries, status.Members = map[string]string{}, map[string][]string{}
	ranks := map[string]int{} // a replaced primary keeps its role until it returns
	for i := range v.Nodes {
		n, shard := &v.Nodes[i], v.Nodes[i].Shard.String()
		if n.Health != topology.Failed {
			status.Members[shard] = append(status.Members[shard], n.ID.String())
		}
		switch rank := 1 + n.SlotCount; {
		case n.Role == topology.RolePrimary && (n.SlotCount > 0 || n.Health != topology.Failed) && rank > ranks[shard]:
			status.Primaries[shard], ranks[shard] = n.ID.String(), rank
		case ranks[shard] == 0:
			status.Primaries[shard] = ""
		}
	}
	return status
}

// register adds or removes the registration of the archive id.
func (s *Service) register(id string, add bool) resp.Error {
	if id == "" || len(id) > maxTextBytes || strings.ContainsFunc(id, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "ERR The id of an archive consists of 1 to 1024 printable ASCII characters"
	}
	outcome := s.deps.Change(s.lifetime, func(d *shared.Draft) (other []byte) {
		switch e, _ := d.Get(shared.Archive, entryName); {
		case e.Value != "" && string(e.Value) != id:
			return []byte(e.Value)
		case add && e.Value == "":
			d.Set(shared.Archive, entryName, id)
		case !add && e.Value != "":
			d.Delete(shared.Archive, entryName)
		}
		return nil
	})
	switch {
	case errors.Is(outcome.Err, shared.ErrTooLarge):
		return resp.Errorf("ERR %v", outcome.Err)
	case outcome.Err != nil:
		return resp.Errorf("TRYAGAIN %v", outcome.Err)
	case len(outcome.Reply) > 0:
		return resp.Errorf("ERR The cluster has another archive, %q. To end it, run sextant cluster stop-archive", outcome.Reply)
	}
	return ""
}
