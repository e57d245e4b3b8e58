package crossshard

import (
	"bytes"
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// Commands returns the CLUSTER subcommands of cross-shard transactions. s is nil outside cluster mode.
func Commands(s *Service) []command.Command {
	entry := func(name string, arity int, flags command.Flags, args, reply, summary, complexity string, run func(*Service, *command.Ctx)) command.Command {
		return command.Command{
			Container: "CLUSTER", Name: name, Since: "7.2.0", Group: command.Cluster, Arity: arity, Args: args, Reply: reply,
			Flags: command.Admin | command.Stale | command.NoScript | flags,
			Doc:   command.Doc{Summary: summary + " Only in Sextant.", Complexity: complexity},
			Run: func(c *command.Ctx) {
				if s == nil {
					c.Fail(resp.ErrClusterDisabled)
				} else if c.Nested > 0 && flags&command.NoMulti != 0 {
					c.Fail(resp.ErrNotInMulti)
				} else {
					run(s, c)
				}
			},
		}
	}
	const internal = command.NoMulti | command.SkipSlowlog
	list := entry("TRANSACTIONS", 2, 0, "", "[{'id': bulk, 'age-ms': int, 'home-slot': int, 'slots': [int...], 'commands': [bulk...]}...]",
		"Lists the prepared cross-shard transactions of this primary.", "O(N), N transactions", (*Service).list)
	list.Dist.Traits = dist.Reports
	resolve := entry("RESOLVE", 4, command.NoMulti, "id (outcome=COMMIT|ABORT)", "OK",
		"Applies or discards a prepared cross-shard transaction on this shard.", "That of its commands", (*Service).resolve)
	resolve.Audit = command.Shows(command.AuditNames, command.AuditKeywords)
	step := entry("TXNSTEP", -3, internal, "request...", "bulk",
		"Runs one internal step of a cross-shard transaction.", "That of its commands", (*Service).step)
	step.Audit = command.Audit{Kind: command.AuditRoutine, Objects: []command.AuditObject{command.AuditNothing}}
	wait := entry("TXNWAIT", -5, internal, "token db:int name...", "OK",
		"Waits for the keys of a blocking command on another node to change.", "O(N), N keys", (*Service).awaitKeys)
	wait.Audit = step.Audit
	return []command.Command{resolve, list, step, wait}
}

// park runs work outside the event loop and answers the client with the function that it returns.
func (s *Service) park(c *command.Ctx, work func(ctx context.Context) func(*resp.Writer)) {
	ctx, cancel := context.WithCancel(s.lifetime)
	ticket := c.Park(command.Park{Gone: cancel})
	c.AfterUnlock(func() {
		s.running.spawn(func() {
			defer cancel()
			ticket.Finish(work(ctx))
		})
	})
}

// fromNode reports whether the client has all permissions, and replies with an error if not. The internal commands
// require that, because their caller can run commands as any user.
func (s *Service) fromNode(c *command.Ctx) bool {
	if user := c.Sess.User(); user != nil && user.MayAll() {
		return true
	}
	c.Fail("NOPERM Only a node, or a user with all permissions, may run steps of a transaction")
	return false
}

func (s *Service) step(c *command.Ctx) {
	if !s.fromNode(c) {
		return
	}
	r, err := decode(bytes.Join(c.Argv[2:], nil), (*coder).request)
	if err != nil {
		c.Fail(resp.Errorf("ERR %v", err))
		return
	}
	var watches []watch
	if r.Kind == txn.Hold && len(r.Lock.Watched) > 0 {
		for _, w := range c.Sess.Watches() {
			seen := w.Seen.(*store.Watch)
			watches = append(watches, watch{seen, seen.Slot()})
		}
	}
	if s.stepInline(c, r, watches) {
		return
	}
	ticket := c.Park(command.Park{})
	c.AfterUnlock(func() {
		s.running.spawn(func() {
			s.handle(r, watches, func(got txn.Response) {
				ticket.Finish(func(w *resp.Writer) { w.Bulk(encode(&got, (*coder).response)) })
			})
		})
	})
}

func (s *Service) awaitKeys(c *command.Ctx) {
	if !s.fromNode(c) {
		return
	}
	db, ok := value.ParseInt(c.Argv[3])
	if !ok || db < 0 || db >= int64(s.store.Databases()) {
		c.Fail(resp.ErrDBIndexOutOfRange)
		return
	}
	token, keys := string(c.Argv[2]), make([][]byte, len(c.Argv)-4)
	for i := range keys {
		keys[i] = bytes.Clone(c.Argv[4+i])
	}
	s.park(c, func(ctx context.Context) func(*resp.Writer) {
		s.listeners.await(ctx, s.disp, token, int(db), keys)
		return (*resp.Writer).OK
	})
}

// listedArgs and listedBytes bound the text of a command in CLUSTER TRANSACTIONS.
const listedArgs, listedBytes = 8, 64

func (s *Service) list(c *command.Ctx) {
	prepared, w := s.Status().Prepared, c.Out
	w.Array(len(prepared))
	for _, p := range prepared {
		w.Map(5)
		w.BulkString("id")
		w.BulkString(p.ID.String())
		w.BulkString("age-ms")
		w.Int(p.Age.Milliseconds())
		w.BulkString("home-slot")
		w.Int(int64(p.Home))
		w.BulkString("slots")
		w.Array(len(p.Slots))
		for _, sl := range p.Slots {
			w.Int(int64(sl))
		}
		w.BulkString("commands")
		w.Array(len(p.Calls))
		for _, call := range p.Calls {
			var words [][]byte
			for _, arg := range call.Argv[:min(len(call.Argv), listedArgs)] {
				words = append(words, arg[:min(len(arg), listedBytes)])
			}
			w.Bulk(bytes.Join(words, []byte(" ")))
		}
	}
}

func (s *Service) resolve(c *command.Ctx) {
	id, ok := txn.ParseID(string(c.Argv[2]))
	run := command.Is(c.Argv[3], "COMMIT")
	if !ok || !run && !command.Is(c.Argv[3], "ABORT") {
		c.Fail(resp.ErrSyntax)
		return
	}
	s.park(c, func(ctx context.Context) func(*resp.Writer) {
		var known, resolved bool
		s.term.Load().do(func(p *txn.Participant) {
			known = slices.ContainsFunc(p.Prepared(), func(in txn.Prepared) bool { return in.ID == id })
			resolved = p.Resolve(id, run)
		})
		switch {
		case !known:
			return func(w *resp.Writer) { w.Error("ERR This node is not a primary with that prepared transaction") }
		case !resolved:
			return func(w *resp.Writer) { w.Error("TRYAGAIN This primary has no lease, or is handing over its shard") }
		case s.node.Commit(ctx, txn.Durable) != nil:
			return func(w *resp.Writer) { w.Error(resp.ErrInDoubt) }
		}
		return (*resp.Writer).OK
	})
}
