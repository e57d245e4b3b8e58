package applier

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

const maxProblemBytes = 1024

// Commands returns CLUSTER STANDBY. s is nil outside cluster mode.
func Commands(s *Service) []command.Command {
	return []command.Command{{
		Container: "CLUSTER", Name: "STANDBY", Since: "7.2.0", Group: command.Cluster, Arity: -3,
		Audit: command.Audit{
			Objects: []command.AuditObject{command.AuditKeywords, command.AuditNothing},
			Actions: map[string]command.AuditKind{
				"STATUS": command.AuditOrdinary,
				"APPLY":  command.AuditRoutine, "INDEXES": command.AuditRoutine, "REPORT": command.AuditRoutine, "SETTINGS": command.AuditRoutine,
			},
		},
		Flags: command.Admin | command.NoScript | command.NoMulti | command.Stale,
		Args:  "(action=STATUS|ROLE|APPLY|INDEXES|REPORT|SETTINGS) [argument]...", Reply: "OK | bulk",
		Doc: command.Doc{
			Summary:    "Changes the cluster's role and applies an archive. Used by sextant cluster restore and promote. Only in Sextant.",
			Complexity: "That of the commands to apply",
		},
		Run: s.serve,
	}}
}

func (s *Service) serve(c *command.Ctx) {
	if s == nil {
		c.Fail(resp.ErrClusterDisabled)
		return
	}
	if !s.deps.Permits(c, "psync", "?", "-1") { // applications often have +cluster
		return
	}
	var next standby.Role
	var batch standby.Batch
	switch action, args := strings.ToUpper(string(c.Argv[2])), c.Argv[3:]; {
	case action == "STATUS" && len(args) == 0:
		slots := s.writable() // first, because imported slots have their positions before they are writable
		role, p := s.state()
		c.Out.Bulk(standby.Encode(p.Of(role, slots)))
	case action == "REPORT" && len(args) == 1:
		s.update(func() { s.mu.problem, s.mu.problemAt = infoText(args[0]), time.Now() })
		c.Out.OK()
	case action == "SETTINGS" && len(args) == 1:
		s.update(func() { s.mu.settings, s.mu.settingsAt = infoText(args[0]), time.Now() })
		c.Out.OK()
	case action == "ROLE" && len(args) == 1 && json.Unmarshal(args[0], &next) == nil:
		s.afterApproval(c, func() ([]byte, error) { return s.swap(next) })
	case action == "APPLY" && len(args) > 0 && json.Unmarshal(args[0], &batch) == nil:
		payload := bytes.Join(args[1:], nil)
		if batch.Role.State != standby.Standby || s.deps.Permits(c, "flushall") {
			s.background(c, func() ([]byte, error) { return s.apply(&batch, payload) })
		}
	case action == "INDEXES" && len(args) == 2 && json.Unmarshal(args[0], &batch) == nil:
		if definitions := bytes.Clone(args[1]); s.deps.Permits(c, "ft._restore", "[]") {
			s.afterApproval(c, func() ([]byte, error) { return nil, s.setIndexes(&batch, definitions) })
		}
	default:
		c.Fail(resp.ErrSyntax)
	}
}

// infoText makes a follower's text fit into one line of INFO.
func infoText(text []byte) string {
	return strings.Join(strings.Fields(string(text[:min(len(text), maxProblemBytes)])), " ")
}

// background runs work that blocks, and replies with its result. An error without a code may pass.
func (s *Service) background(c *command.Ctx, work func() ([]byte, error)) {
	ticket := c.Park(command.Park{})
	s.deps.Spawn(func() {
		reply, err := work()
		ticket.Finish(func(w *resp.Writer) {
			if refusal, ok := errors.AsType[resp.Error](err); ok {
				w.Error(refusal)
			} else if err != nil {
				w.Error(resp.Errorf("TRYAGAIN %v", err))
			} else {
				w.Bulk(reply)
			}
		})
	})
}

// afterApproval is background for work that changes the shared state.
func (s *Service) afterApproval(c *command.Ctx, work func() ([]byte, error)) {
	approve := s.deps.Approval(c)
	s.background(c, func() ([]byte, error) {
		if refusal := approve(s.lifetime); refusal != "" {
			return nil, refusal
		}
		return work()
	})
}

func (s *Service) swap(next standby.Role) ([]byte, error) {
	role, p := s.state()
	switch v := s.deps.View(); {
	case v.VoterVer == 0:
		return nil, errors.New("the cluster has not formed yet")
	case len(v.OpenSlots) > 0 && role.Writable() && !next.Writable() && next.State != standby.Fenced:
		return nil, errors.New("a slot is being moved key by key")
	}
	var waits atomic.Bool
	swap := standby.Swap(s.cluster(), p.Role, next)
	outcome := s.deps.Change(s.lifetime, func(d *shared.Draft) []byte {
		waits.Store(standby.MustWait(d.State, next))
		return swap(d)
	})
	if waits.Load() {
		return nil, resp.Error("ERR A node that may have a newer shared state does not answer. Start or forget it before the switchover")
	}
	return outcome.Reply, outcome.Err
}

func (s *Service) setIndexes(b *standby.Batch, definitions []byte) error {
	if indexes, err := catalog.Decode(definitions); err != nil {
		return resp.Errorf("ERR %v", err)
	} else if indexes.Empty() {
		definitions = nil
	}
	outcome := s.deps.Change(s.lifetime, func(d *shared.Draft) []byte {
		if err := standby.SetIndexes(d, s.RoleIn(d.State), b, string(definitions)); err != nil {
			return []byte(err.Error())
		}
		return nil
	})
	if outcome.Err == nil && len(outcome.Reply) > 0 {
		return errors.New(string(outcome.Reply))
	}
	return outcome.Err
}
