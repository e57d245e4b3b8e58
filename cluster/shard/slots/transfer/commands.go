package transfer

import (
	"bytes"
	"context"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

const (
	errReplica     resp.Error = "ERR Slot migration can only be used on primary nodes."
	errOpen        resp.Error = "ERR Slots are being manually migrated"
	errTooManyJobs resp.Error = "ERR Too many slot migrations are in progress."
	errArgument    resp.Error = "ERR unknown argument"
	errPlan        resp.Error = "ERR PLAN needs the slots moved so far, the total number of slots, and the elapsed milliseconds."

	rangeArgs = "(range=start-slot:int end-slot:int)..."
)

// Commands returns the engine's commands. e is nil outside cluster mode.
func Commands(e *Engine) []command.Command {
	entry := func(name string, arity int, flags command.Flags, args, reply, summary, complexity string, run func(*Engine, *command.Ctx)) command.Command {
		return command.Command{Container: "CLUSTER", Name: name, Since: "7.2.0", Group: command.Cluster, Arity: arity, Flags: flags, Args: args, Reply: reply,
			Doc: command.Doc{Summary: summary, Complexity: complexity}, Audit: command.Shows(command.AuditIdentifiers), Run: func(c *command.Ctx) {
				if e == nil {
					c.Fail(resp.ErrClusterDisabled)
					return
				}
				run(e, c)
			}}
	}
	const admin = command.Admin | command.Stale | command.NoAsyncLoading
	const deletes = command.Write | command.WholeDB
	flushSlot := entry("FLUSHSLOT", -3, deletes|command.Admin|command.NoAsyncLoading, "slot:int [flush-type=ASYNC|SYNC]", "OK",
		"Deletes all keys of a slot.", "O(N), N keys", (*Engine).flushSlot)
	trimSlots := entry("TRIMSLOTS", -5, deletes, "RANGES numranges:int "+rangeArgs, "OK",
		"Deletes the keys of slots that this node does not serve.", "O(N), N keys", (*Engine).trimSlots)
	flushSlot.ACL, trimSlots.ACL = command.CatKeyspace, command.CatKeyspace|command.CatDangerous
	trimSlots.Container = ""
	list := entry("GETSLOTMIGRATIONS", 2, admin, "", valkeyStatusReply, "Lists running and recent atomic slot migrations.", "O(N), N jobs",
		func(e *Engine, c *command.Ctx) { e.list(c.Out, anyJob, report.valkey) })
	list.Dist.Traits = dist.Reports
	migration := entry("MIGRATION", -4, admin, "(subcommand=IMPORT "+rangeArgs+"|CANCEL (cancel=ID task-id|ALL)|STATUS (status=ID task-id|ALL))",
		"bulk | int | "+redisStatusReply, "Starts, cancels or lists atomic slot migrations to this node.", "O(N), N slots or jobs", (*Engine).migration)
	migration.Dist.ReportsIf = func(argv [][]byte) bool { return command.Is(argv[2], "STATUS") }
	return []command.Command{
		entry("CANCELSLOTMIGRATIONS", 2, admin, "", "OK", "Cancels this node's slot exports.", "O(N), N jobs", (*Engine).cancelExports),
		flushSlot,
		list,
		entry("MIGRATESLOTS", -7, admin, "(job=SLOTSRANGE "+rangeArgs+" NODE node-id [AUTH (auth=username password)] [RATE bytes-per-second:int] [NOEVICT] "+
			"[PLAN (plan=moved-slots:int total-slots:int elapsed-ms:int)])...", "OK",
			"Starts moving slots atomically from this node to others.", "O(N), N slots", (*Engine).migrateSlots),
		migration,
		entry("TRANSFERSLOTS", -9, admin|command.NoScript|command.NoMulti, "version:int (role=IMPORT|EXPORT|STORE|LOG|KEYS) job-id sender-id receiver-id "+rangeArgs, "OK",
			"Opens the internal connection of an atomic slot migration. Only in Sextant.", "O(N), N slots", (*Engine).transferSlots),
		trimSlots,
	}
}

func anyJob(*job) bool { return true }

func (e *Engine) migrateSlots(c *command.Ctx) {
	args := slices.Clone(c.Argv[2:])
	for i := 2; i < len(c.Argv); i++ {
		if command.Is(c.Argv[i], "AUTH") {
			c.Redact(i+1, min(i+3, len(c.Argv)))
		}
	}
	if _, refusal := e.startExports(args); refusal != "" {
		c.Fail(refusal)
		return
	}
	c.Out.OK()
}

func (e *Engine) startExports(args [][]byte) ([]*job, resp.Error) {
	jobs, refusal := parseExports(e.cluster.View(), args)
	if refusal == "" {
		refusal = e.register(jobs...)
	}
	if refusal != "" {
		return nil, refusal
	}
	for _, j := range jobs {
		e.start(j, func() error { return e.export(j, nil) })
	}
	return jobs, ""
}

// parseExports reads the arguments of CLUSTER MIGRATESLOTS, with Valkey's errors.
func parseExports(v *topology.View, args [][]byte) (jobs []*job, _ resp.Error) {
	if v.Role != topology.RolePrimary {
		return nil, errReplica
	}
	if len(v.OpenSlots) > 0 {
		return nil, errOpen
	}
	for len(args) > 0 && len(jobs) <= maxJobs {
		if !command.Is(bytes.TrimSuffix(args[0], []byte{0}), "SLOTSRANGE") { // valkey-cli 9.1 sends the terminating NUL too
			return nil, resp.ErrSyntax
		}
		slots, rest, refusal := parseValkeyRanges(args[1:])
		if refusal != "" {
			return nil, refusal
		}
		switch owner, sole := soleOwner(v, &slots); {
		case !sole:
			return nil, "ERR Requested slots span multiple shards"
		case owner != v.Me:
			return nil, "ERR Slots are not served by this node."
		case len(rest) < 2 || !command.Is(rest[0], "NODE"):
			return nil, resp.ErrSyntax
		}
		target, refusal := parsePeer(v, rest[1])
		if refusal != "" {
			return nil, refusal
		}
		j := newJob(true, target, slots)
		args = rest[2:]
		if len(args) >= 3 && command.Is(args[0], "AUTH") {
			j.login, args = []string{"AUTH", string(args[1]), string(args[2])}, args[3:]
		}
		if len(args) >= 2 && command.Is(args[0], "RATE") {
			var ok bool
			j.rate, ok = value.ParseInt(args[1])
			if !ok || j.rate < 0 {
				return nil, "ERR RATE must be a number of bytes per second, or 0 for no limit."
			}
			args = args[2:]
		}
		j.noEvict = len(args) > 0 && command.Is(args[0], "NOEVICT")
		if j.noEvict {
			args = args[1:]
		}
		if len(args) >= 4 && command.Is(args[0], "PLAN") {
			j.plan, refusal = parsePlan(args[1:4])
			if refusal != "" {
				return nil, refusal
			}
			args = args[4:]
		}
		jobs = append(jobs, j)
	}
	return jobs, protocol.Unsupported(v)
}

func parsePlan(args [][]byte) (*plan, resp.Error) {
	var numbers [3]int64
	for i, limit := range [...]int64{math.MaxInt32, math.MaxInt32, maxPlanAge.Milliseconds()} {
		n, ok := value.ParseInt(args[i])
		if !ok || n < 0 || n > limit {
			return nil, errPlan
		}
		numbers[i] = n
	}
	if numbers[0] >= numbers[1] {
		return nil, errPlan
	}
	return &plan{moved: numbers[0], total: numbers[1], began: time.Now().Add(-time.Duration(numbers[2]) * time.Millisecond)}, ""
}

// parseValkeyRanges reads ranges up to the first word that is not a number.
func parseValkeyRanges(args [][]byte) (slots slot.Set, rest [][]byte, _ resp.Error) {
	var ranges []slot.Range
	for ; len(args) > 0; args = args[2:] {
		if _, number := value.ParseInt(args[0]); !number {
			break
		}
		r, ok := parseRange(args)
		if !ok {
			return slots, nil, resp.ErrInvalidSlot
		}
		if r.First > r.Last {
			return slots, nil, resp.Errorf("ERR Start slot number %d is greater than end slot number %d.", r.First, r.Last)
		}
		if _, overlap := addRange(&slots, r); overlap {
			old := ranges[slices.IndexFunc(ranges, func(old slot.Range) bool { return old.First <= r.Last && r.First <= old.Last })]
			return slots, nil, resp.Errorf("ERR Slot range %d-%d overlaps with previous range %d-%d.", r.First, r.Last, old.First, old.Last)
		}
		ranges = append(ranges, r)
	}
	if len(ranges) == 0 {
		return slots, nil, "ERR No slot ranges specified"
	}
	return slots, args, ""
}

// parseRanges reads the arguments from index on as ranges, with Redis's errors.
func parseRanges(c *command.Ctx, index int) (slots slot.Set, _ resp.Error) {
	if (len(c.Argv)-index)%2 != 0 {
		return slots, resp.ErrWrongArgs(c.Cmd.LowerName())
	}
	for pair := range slices.Chunk(c.Argv[index:], 2) {
		r, ok := parseRange(pair)
		if !ok {
			return slots, resp.ErrInvalidSlot
		}
		if r.First > r.Last {
			return slots, resp.Errorf("ERR start slot number %d is greater than end slot number %d", r.First, r.Last)
		}
		if s, overlap := addRange(&slots, r); overlap {
			return slots, resp.Errorf("ERR Slot %d specified multiple times", s)
		}
	}
	return slots, ""
}

func parseRange(args [][]byte) (slot.Range, bool) {
	if len(args) < 2 {
		return slot.Range{}, false
	}
	first, firstOK := slot.Parse(args[0])
	last, lastOK := slot.Parse(args[1])
	return slot.Range{First: first, Last: last}, firstOK && lastOK
}

// addRange adds r to slots, and returns the first slot of r that was there already.
func addRange(slots *slot.Set, r slot.Range) (s slot.Slot, overlap bool) {
	s, found := slots.Next(int(r.First))
	slots.AddRange(r)
	return s, found && s <= r.Last
}

func parsePeer(v *topology.View, word []byte) (bus.NodeID, resp.Error) {
	id, valid := bus.ParseNodeID(string(word))
	switch _, known := v.Find(id); {
	case !valid:
		return id, resp.Errorf("ERR Invalid node name: %.128s", word)
	case !known:
		return id, resp.Errorf("ERR Unknown node name: %s", word)
	case id == v.Self:
		return id, "ERR Target node can not be this node."
	}
	return id, ""
}

// soleOwner returns the owner of the first slot, which may be topology.NoOwner, and whether all slots have that owner.
func soleOwner(v *topology.View, slots *slot.Set) (owner int, sole bool) {
	first, _ := slots.Next(0)
	for s := range slots.All {
		if v.Owner[s] != v.Owner[first] {
			return 0, false
		}
	}
	return int(v.Owner[first]), true
}

// cancel asks the wanted jobs to stop. A job whose handoff is already proposed may still succeed.
func (e *Engine) cancel(wanted func(*job) bool) (n int64) {
	for _, j := range e.running() {
		if wanted(j) {
			j.cancel(errCancelled)
			n++
		}
	}
	return n
}

func (e *Engine) cancelExports(c *command.Ctx) {
	if e.cancel(func(j *job) bool { return j.exporting }) == 0 {
		c.Fail("ERR No migrations ongoing")
		return
	}
	c.Out.OK()
}

func (e *Engine) migration(c *command.Ctx) {
	verb, byID := c.Argv[2], command.Is(c.Argv[3], "ID")
	wanted := func(j *job) bool { return !byID || j.id == string(c.Argv[4]) }
	switch cancels := command.Is(verb, "CANCEL"); {
	case command.Is(verb, "IMPORT"):
		if refusal := e.startImport(c); refusal != "" {
			c.Fail(refusal)
		}
	case !cancels && !command.Is(verb, "STATUS"), !byID && !command.Is(c.Argv[3], "ALL"):
		c.Fail(errArgument)
	case byID && len(c.Argv) != 5, !byID && len(c.Argv) != 4:
		c.Fail(resp.ErrWrongArgs(c.Cmd.LowerName()))
	case cancels:
		c.Out.Int(e.cancel(wanted))
	default:
		e.list(c.Out, wanted, report.redis)
	}
}

func (e *Engine) startImport(c *command.Ctx) resp.Error {
	slots, refusal := parseRanges(c, 3)
	if refusal != "" {
		return refusal
	}
	v := e.cluster.View()
	owner, sole := soleOwner(v, &slots)
	switch first, _ := slots.Next(0); {
	case v.Role != topology.RolePrimary:
		return "ERR slot migration not allowed on replica."
	case len(v.OpenSlots) > 0:
		return "ERR all slot states must be STABLE to start a slot migration task."
	case !sole:
		return "ERR slots belong to different source nodes"
	case owner == topology.NoOwner:
		return resp.Errorf("ERR slot has no owner: %d", first)
	case owner == v.Me:
		return "ERR this node is already the owner of the slot range"
	case protocol.Unsupported(v) != "":
		return protocol.Unsupported(v)
	}
	j := newJob(false, v.Nodes[owner].ID, slots)
	if refusal := e.register(j); refusal != "" {
		return refusal
	}
	e.start(j, func() error { return e.pull(j) })
	c.Out.BulkString(j.id)
	return ""
}

// transferSlots starts the other end of a peer's job, and gives it the connection.
func (e *Engine) transferSlots(c *command.Ctx) {
	role := strings.ToUpper(string(c.Argv[3]))
	j, refusal := parseTransfer(e.cluster.View(), c, role)
	if refusal == "" && forReplica(role) {
		e.acceptRequest(c, j.peer, "primary", func(l *link) error { return e.servePrimary(l, role, j.slots) })
		return
	}
	if refusal == "" && role == roleKeys {
		e.acceptRequest(c, j.peer, peerNames[roleImport], e.serveKeys)
		return
	}
	if refusal == "" {
		refusal = e.register(j)
	}
	if refusal != "" {
		c.Fail(refusal)
		return
	}
	d, err := dispatch.Detach(c)
	if err != nil {
		c.Fail(resp.Errorf("ERR %v", err))
	}
	e.start(j, func() error {
		if err != nil {
			return err
		}
		l := e.accept(j.ctx, j.peer, peerNames[j.peerRole()], d.Conn, d.Unread, d.Unsent)
		if j.exporting {
			return e.export(j, l)
		}
		return e.receive(j, l)
	})
}

func forReplica(role string) bool { return role == roleStore || role == roleLog }

// acceptRequest serves a request that is not a job on the command's connection.
func (e *Engine) acceptRequest(c *command.Ctx, id bus.NodeID, peer string, serve func(*link) error) {
	if e.serving.Load() >= maxJobs {
		c.Fail(errTooManyJobs)
		return
	}
	d, err := dispatch.Detach(c)
	if err != nil {
		c.Fail(resp.Errorf("ERR %v", err))
		return
	}
	e.serving.Add(1)
	e.workers.Go(func() {
		defer e.serving.Add(-1)
		l := e.accept(e.lifetime, id, peer, d.Conn, d.Unread, d.Unsent)
		e.hangUp(l, serve(l))
	})
}

// accept confirms CLUSTER TRANSFERSLOTS and turns its connection into a link.
func (e *Engine) accept(ctx context.Context, id bus.NodeID, peer string, conn net.Conn, unread, unsent []byte) *link {
	_ = conn.SetDeadline(time.Now().Add(lingerTimeout))
	_, _ = conn.Write(append(unsent, "+OK\r\n"...)) // the first frame reports a broken connection
	return e.newLink(ctx, id, peer, conn, io.MultiReader(bytes.NewReader(unread), conn))
}

func parseTransfer(v *topology.View, c *command.Ctx, role string) (*job, resp.Error) {
	switch _, validID := bus.ParseNodeID(string(c.Argv[4])); {
	case string(c.Argv[2]) != wireVersion:
		return nil, "ERR Unsupported version of the slot migration protocol."
	case !validID, peerNames[role] == "":
		return nil, resp.ErrSyntax
	case string(c.Argv[6]) != v.Self.String():
		return nil, resp.Errorf("ERR This address belongs to node %s.", v.Self)
	case forReplica(role) && (v.Role != topology.RoleReplica || v.Nodes[v.Me].Primary.String() != string(c.Argv[5])):
		return nil, "ERR The sender is not the primary of this node."
	case !forReplica(role) && v.Role != topology.RolePrimary:
		return nil, errReplica
	}
	peer, refusal := parsePeer(v, c.Argv[5])
	if refusal != "" {
		return nil, refusal
	}
	slots, refusal := parseRanges(c, 7)
	switch {
	case refusal != "":
		return nil, refusal
	case v.Opened.Intersects(&slots):
		return nil, errOpen
	}
	j := newJob(role == roleExport, peer, slots)
	j.id = string(c.Argv[4])
	return j, ""
}
