package watch

import (
	"fmt"
	"strings"

	"github.com/sextantdb/sextant/cluster/sentinel"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/store/stat"
	"github.com/sextantdb/sextant/store/value"
)

// only are the flags of what exists in Sentinel mode alone.
const only = command.Admin | command.InSentinel | command.OnlySentinel

// Replies that several subcommands share.
const (
	fieldsReply = "{bulk: bulk}"
	listReply   = "[{bulk: bulk}...]"
	named       = "master-name"
)

func doc(summary, complexity string) command.Doc {
	return command.Doc{Summary: summary, Complexity: complexity}
}

// Commands are the entries of the family.
func (w *Watcher) Commands() []command.Command {
	reports := dist.Spec{Traits: dist.Reports}
	change := "Depends on the file that is written."
	replaced := command.Doc{Summary: "Describes the replicas of a primary.", Complexity: "O(n) for n replicas", Deprecated: "5.0.0", ReplacedBy: "`SENTINEL REPLICAS`"}
	sub := []command.Command{
		{Name: "CKQUORUM", Since: "2.8.4", Arity: 3, Args: named, Reply: "simple", Run: w.quorum, Dist: reports,
			Doc: doc("Checks whether enough Sentinels are reachable to declare a primary down and to authorize its failover.", "O(n) for n Sentinels")},
		{Name: "CONFIG", Since: "6.2.0", Arity: -4, Args: "(action=SET (set=parameter value)...|GET parameter...)", Reply: "OK | " + fieldsReply, Run: w.config,
			Audit: command.Audit{Objects: []command.AuditObject{command.AuditOptions}, IsOption: isOption, Actions: map[string]command.AuditKind{"GET": command.AuditOrdinary}},
			Doc: command.Doc{Summary: "Changes or returns options of this Sentinel.", Complexity: "O(n) for n options",
				History: []string{"7.2.0: Several options can be set and got in one call."}}},
		{Name: "DEBUG", Since: "7.0.0", Arity: -2, Args: "[data=parameter value]...", Reply: "OK | " + fieldsReply, Run: w.debug,
			Audit: command.Audit{Objects: []command.AuditObject{command.AuditOptions}, IsOption: isOption},
			Doc:   doc("Changes or returns the periods and time limits of this Sentinel, in milliseconds.", "O(n) for n of them")},
		{Name: "FAILOVER", Since: "2.8.4", Arity: -3, Args: named + " [COORDINATED]", Reply: "OK", Run: w.failover,
			Audit: command.Shows(command.AuditNames, command.AuditKeywords),
			Doc:   doc("Promotes a replica without asking other Sentinels, whether or not the primary is down.", change)},
		{Name: "FLUSHCONFIG", Since: "2.8.4", Arity: 2, Reply: "OK", Run: w.flush,
			Doc: doc("Writes the state into the configuration file.", "O(1)")},
		{Name: "GET-MASTER-ADDR-BY-NAME", Since: "2.8.4", Arity: 3, Args: named, Reply: "[bulk, bulk] | nil", Run: w.address, Dist: reports,
			Doc: doc("Returns host and port of a primary.", "O(1)")},
		{Name: "GET-PRIMARY-ADDR-BY-NAME", Since: "8.0.0", Arity: 3, Args: "primary-name", Reply: "[bulk, bulk] | nil", Run: w.address, Dist: reports,
			Audit: command.Shows(command.AuditNames),
			Doc:   doc("Returns host and port of a primary.", "O(1)")},
		{Name: "HELP", Since: "6.2.0", Arity: 2, Flags: command.Loading | command.Stale | command.InSentinel | command.OnlySentinel, Reply: "[simple...]", Run: help,
			Doc: doc("Lists the subcommands.", "O(1)")},
		{Name: "INFO-CACHE", Since: "3.2.0", Arity: -3, Args: "nodename...", Reply: "[bulk | [[int, bulk | nil]...]...]", Run: w.infoCache, Dist: reports,
			Audit: command.Shows(command.AuditNames),
			Doc:   doc("Returns the last INFO of primaries and their replicas, with its age.", "O(n) for n servers")},
		{Name: "IS-MASTER-DOWN-BY-ADDR", Since: "2.8.4", Arity: 6, Args: "ip port:int current-epoch:int runid", Reply: "[int, bulk, int]", Run: w.isDown,
			Audit: command.Audit{Kind: command.AuditRoutine, Objects: []command.AuditObject{command.AuditHosts, command.AuditIdentifiers}},
			Doc:   doc("Reports whether a primary is down, and votes for a leader. Used between Sentinels.", "O(1)")},
		{Name: "IS-PRIMARY-DOWN-BY-ADDR", Since: "8.0.0", Arity: 6, Args: "ip port:int current-epoch:int runid", Reply: "[int, bulk, int]", Run: w.isDown,
			Audit: command.Audit{Kind: command.AuditRoutine, Objects: []command.AuditObject{command.AuditHosts, command.AuditIdentifiers}},
			Doc:   doc("Reports whether a primary is down, and votes for a leader. Used between Sentinels.", "O(1)")},
		{Name: "MASTER", Since: "2.8.4", Arity: 3, Args: named, Reply: fieldsReply, Run: w.primary, Dist: reports,
			Doc: doc("Describes a primary.", "O(1)")},
		{Name: "MASTERS", Since: "2.8.4", Arity: 2, Reply: listReply, Run: w.primaries, Dist: reports,
			Doc: doc("Describes all primaries that are watched.", "O(n) for n primaries")},
		{Name: "MONITOR", Since: "2.8.4", Arity: 6, Args: "name ip port:int quorum:int", Reply: "OK", Run: w.monitor,
			Audit: command.Shows(command.AuditNames, command.AuditHosts, command.AuditIdentifiers),
			Doc:   doc("Begins to watch a primary.", "O(1)")},
		{Name: "MYID", Since: "6.2.0", Arity: 2, Reply: "bulk", Run: w.myID, Dist: reports,
			Doc: doc("Returns the id of this Sentinel.", "O(1)")},
		{Name: "PENDING-SCRIPTS", Since: "2.8.4", Arity: 2, Reply: "[{bulk: bulk | [bulk...]}...]", Run: w.pendingScripts, Dist: reports,
			Doc: doc("Lists the scripts that run or are to run.", "O(n) for n scripts")},
		{Name: "PRIMARIES", Since: "8.0.0", Arity: 2, Reply: listReply, Run: w.primaries, Dist: reports,
			Doc: doc("Describes all primaries that are watched.", "O(n) for n primaries")},
		{Name: "PRIMARY", Since: "8.0.0", Arity: 3, Args: "primary-name", Reply: fieldsReply, Run: w.primary, Dist: reports,
			Audit: command.Shows(command.AuditNames),
			Doc:   doc("Describes a primary.", "O(1)")},
		{Name: "REMOVE", Since: "2.8.4", Arity: 3, Args: named, Reply: "OK", Run: w.remove,
			Doc: doc("Stops watching a primary.", "O(1)")},
		{Name: "REPLICAS", Since: "5.0.0", Arity: 3, Args: named, Reply: listReply, Run: w.list((*sentinel.Machine).Replicas), Dist: reports,
			Doc: doc("Describes the replicas of a primary.", "O(n) for n replicas")},
		{Name: "RESET", Since: "2.8.4", Arity: 3, Args: "pattern:pattern", Reply: "int", Run: w.reset,
			Audit: command.Shows(command.AuditNames),
			Doc:   doc("Forgets and rediscovers the replicas and the other Sentinels of the primaries whose names match.", "O(n) for n primaries")},
		{Name: "SENTINELS", Since: "2.8.4", Arity: 3, Args: named, Reply: listReply, Run: w.list((*sentinel.Machine).Peers), Dist: reports,
			Doc: doc("Describes the other Sentinels that watch a primary.", "O(n) for n Sentinels")},
		{Name: "SET", Since: "2.8.4", Arity: -5, Args: "master-name (data=option value)...", Reply: "OK", Run: w.set,
			Audit: command.Audit{Objects: []command.AuditObject{command.AuditNames, command.AuditOptions}, IsOption: isOption},
			Doc:   doc("Changes options of a primary.", "O(1)")},
		{Name: "SIMULATE-FAILURE", Since: "3.2.0", Arity: -3, Args: "(mode=CRASH-AFTER-ELECTION|CRASH-AFTER-PROMOTION|HELP)...", Reply: "OK | [bulk...]", Run: w.simulate,
			Doc: doc("Crashes this Sentinel at a given stage of a failover, for tests.", "O(1)")},
		{Name: "SLAVES", Since: "2.8.0", Arity: 3, Args: named, Reply: listReply, Dist: reports, Run: w.list((*sentinel.Machine).Replicas), Doc: replaced},
	}
	for i := range sub {
		sub[i].Group = command.Sentinel
		if sub[i].Args == named {
			sub[i].Audit = command.Shows(command.AuditNames)
		}
		if sub[i].Flags == 0 {
			sub[i].Flags = only
		}
	}
	return []command.Command{{
		Name: "SENTINEL", Since: "2.8.4", Group: command.Sentinel, Arity: -2, Flags: only, Sub: sub,
		Doc: doc("A container for commands of Sentinel mode.", "Depends on subcommand."),
	}}
}

// answer tells the machine what c asks for and answers with what it says, once the file is written.
func (w *Watcher) answer(c *command.Ctx, f func(*sentinel.Machine, sentinel.Millis) resp.Error) {
	var refusal resp.Error
	err := w.do(func(m *sentinel.Machine, now sentinel.Millis) { refusal = f(m, now) })
	reply(c, refusal, err)
}

// reply answers with the machine's refusal, or else with the result of writing the file.
func reply(c *command.Ctx, refusal resp.Error, err error) {
	switch {
	case refusal != "":
		c.Fail(refusal)
	case err != nil:
		c.Fail(resp.ErrSentinelFile)
	default:
		c.Out.OK()
	}
}

// words are the call's from one on.
func words(c *command.Ctx, from int) (all []string) {
	for _, a := range c.Argv[from:] {
		all = append(all, string(a))
	}
	return all
}

// failover accepts Valkey's COORDINATED, which asks for what every failover does here.
func (w *Watcher) failover(c *command.Ctx) {
	if options := c.Argv[3:]; len(options) > 1 || len(options) == 1 && !command.Is(options[0], "coordinated") {
		c.Fail(resp.ErrSyntax)
		return
	}
	w.answer(c, func(m *sentinel.Machine, now sentinel.Millis) resp.Error { return m.Failover(now, string(c.Argv[2])) })
}

func (w *Watcher) remove(c *command.Ctx) {
	w.answer(c, func(m *sentinel.Machine, now sentinel.Millis) resp.Error { return m.Remove(now, string(c.Argv[2])) })
}

func (w *Watcher) set(c *command.Ctx) {
	w.answer(c, func(m *sentinel.Machine, now sentinel.Millis) resp.Error {
		return m.Set(now, string(c.Argv[2]), words(c, 3))
	})
}

func (w *Watcher) flush(c *command.Ctx) {
	w.answer(c, func(m *sentinel.Machine, _ sentinel.Millis) resp.Error { m.Flush(); return "" })
}

func (w *Watcher) monitor(c *command.Ctx) {
	quorum, ok := value.ParseInt(c.Argv[5])
	if !ok {
		c.Fail("ERR Invalid quorum")
		return
	}
	port, ok := value.ParseInt(c.Argv[4])
	if !ok {
		c.Fail("ERR Invalid port")
		return
	}
	host := string(c.Argv[3])
	var refusal resp.Error
	err := w.do(func(m *sentinel.Machine, now sentinel.Millis) {
		refusal = m.Monitor(now, string(c.Argv[2]), host, int(port), int(quorum))
	})
	// The command runs once more, after a slow lookup has ended.
	done := w.resolver.firstLookup(host)
	retries := refusal == resp.ErrInvalidHost && done != nil && c.Prepared() == nil
	if retries && c.Prepare(lookupWait(done)) {
		return
	}
	reply(c, refusal, err)
}

func (w *Watcher) reset(c *command.Ctx) {
	n := 0
	_ = w.do(func(m *sentinel.Machine, now sentinel.Millis) { n = m.Reset(now, string(c.Argv[2])) }) // Redis does not tell either
	c.Out.Int(int64(n))
}

func (w *Watcher) quorum(c *command.Ctx) {
	usable, err := 0, resp.Error("")
	w.look(func(m *sentinel.Machine, _ sentinel.Millis) { usable, err = m.Quorum(string(c.Argv[2])) })
	if err != "" {
		c.Fail(err)
		return
	}
	c.Out.Simple(fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", usable))
}

func (w *Watcher) config(c *command.Ctx) {
	switch action := string(c.Argv[2]); {
	case strings.EqualFold(action, "set") && len(c.Argv) >= 5:
		w.answer(c, func(m *sentinel.Machine, now sentinel.Millis) resp.Error { return w.configure(m, now, words(c, 3)) })
	case strings.EqualFold(action, "get"):
		w.configuration(c)
	default:
		c.Fail(resp.ErrSentinelConfig)
	}
}

// logLevel is the one option of SENTINEL CONFIG that is the server's.
const logLevel = "loglevel"

func isOption(name string) bool { return name == logLevel || sentinel.IsOption(name) }

// configure changes all options or none.
func (w *Watcher) configure(m *sentinel.Machine, now sentinel.Millis, words []string) resp.Error {
	before := w.o.LogLevel()
	err := m.Configure(now, words, func(name, value string) (known, ok bool) {
		if !strings.EqualFold(name, logLevel) {
			return false, false
		}
		return true, w.o.SetLogLevel(value)
	})
	if err != "" {
		w.o.SetLogLevel(before)
	}
	return err
}

func (w *Watcher) configuration(c *command.Ctx) {
	var all []sentinel.Field
	seen := map[string]bool{}
	for _, pattern := range words(c, 3) {
		var found []sentinel.Field
		w.look(func(m *sentinel.Machine, _ sentinel.Millis) { found = m.Configuration(pattern) })
		if glob.MatchFold(pattern, logLevel) {
			found = append(found, sentinel.Field{Name: logLevel, Value: w.o.LogLevel()})
		}
		for _, f := range found {
			if !seen[f.Name] {
				seen[f.Name] = true
				all = append(all, f)
			}
		}
	}
	describe(c.Out, all)
}

func (w *Watcher) debug(c *command.Ctx) {
	if len(c.Argv) > 2 {
		w.answer(c, func(m *sentinel.Machine, _ sentinel.Millis) resp.Error { return m.SetTimes(words(c, 2)) })
		return
	}
	w.look(func(m *sentinel.Machine, _ sentinel.Millis) { describe(c.Out, m.Times()) })
}

func describe(out *resp.Writer, fields []sentinel.Field) {
	out.Map(len(fields))
	for _, f := range fields {
		out.BulkString(f.Name)
		out.BulkString(f.Value)
	}
}

func (w *Watcher) primary(c *command.Ctx) {
	var fields []sentinel.Field
	var err resp.Error
	w.look(func(m *sentinel.Machine, now sentinel.Millis) { fields, err = m.Primary(now, string(c.Argv[2])) })
	if err != "" {
		c.Fail(err)
		return
	}
	describe(c.Out, fields)
}

func (w *Watcher) primaries(c *command.Ctx) {
	w.look(func(m *sentinel.Machine, now sentinel.Millis) {
		names := m.Names()
		c.Out.Array(len(names))
		for _, name := range names {
			fields, _ := m.Primary(now, name)
			describe(c.Out, fields)
		}
	})
}

// list answers what belongs to a primary.
func (w *Watcher) list(of func(*sentinel.Machine, sentinel.Millis, string) ([][]sentinel.Field, resp.Error)) func(*command.Ctx) {
	return func(c *command.Ctx) {
		var all [][]sentinel.Field
		var err resp.Error
		w.look(func(m *sentinel.Machine, now sentinel.Millis) { all, err = of(m, now, string(c.Argv[2])) })
		if err != "" {
			c.Fail(err)
			return
		}
		c.Out.Array(len(all))
		for _, fields := range all {
			describe(c.Out, fields)
		}
	}
}

func (w *Watcher) address(c *command.Ctx) {
	w.look(func(m *sentinel.Machine, _ sentinel.Millis) {
		host, port, ok := m.Address(string(c.Argv[2]))
		if !ok {
			c.Out.NullArray()
			return
		}
		c.Out.Array(2)
		c.Out.BulkString(host)
		c.Out.BulkInt(int64(port))
	})
}

func (w *Watcher) myID(c *command.Ctx) {
	w.look(func(m *sentinel.Machine, _ sentinel.Millis) { c.Out.BulkString(m.ID()) })
}

func (w *Watcher) isDown(c *command.Ctx) {
	port, ok1 := value.ParseInt(c.Argv[3])
	epoch, ok2 := value.ParseInt(c.Argv[4])
	if !ok1 || !ok2 || epoch < 0 {
		c.Fail(resp.ErrNotInteger)
		return
	}
	var b sentinel.Ballot
	// A vote is given even if it cannot be written: as in Redis, a full disk does not prevent failovers.
	_ = w.do(func(m *sentinel.Machine, now sentinel.Millis) {
		b = m.Vote(now, string(c.Argv[2]), int(port), uint64(epoch), string(c.Argv[5]))
	})
	leader := b.Leader
	if leader == "" {
		leader = "*"
	}
	c.Out.Array(3)
	c.Out.Int(flag(b.Down))
	c.Out.BulkString(leader)
	c.Out.Int(int64(b.Epoch))
}

func flag(is bool) int64 {
	if is {
		return 1
	}
	return 0
}

func (w *Watcher) infoCache(c *command.Ctx) {
	w.look(func(m *sentinel.Machine, now sentinel.Millis) {
		mark, n := c.Out.Defer(), 0
		for _, name := range words(c, 2) {
			infos := m.Infos(now, name)
			if infos == nil {
				continue
			}
			n += 2
			c.Out.BulkString(name)
			c.Out.Array(len(infos))
			for _, i := range infos {
				c.Out.Array(2)
				c.Out.Int(int64(i.Age))
				if i.Text == "" {
					c.Out.Null()
				} else {
					c.Out.BulkString(i.Text)
				}
			}
		}
		c.Out.EndArray(mark, n)
	})
}

func (w *Watcher) pendingScripts(c *command.Ctx) {
	var all []sentinel.PendingScript
	w.look(func(m *sentinel.Machine, now sentinel.Millis) { all = m.PendingScripts(now) })
	c.Out.Array(len(all))
	for _, s := range all {
		state, time := "scheduled", "run-delay"
		if s.Running {
			state, time = "running", "run-time"
		}
		c.Out.Map(5)
		c.Out.BulkString("argv")
		c.Out.Array(len(s.Argv))
		for _, a := range s.Argv {
			c.Out.BulkString(a)
		}
		c.Out.BulkString("flags")
		c.Out.BulkString(state)
		c.Out.BulkString("pid")
		c.Out.BulkInt(int64(s.PID))
		c.Out.BulkString(time)
		c.Out.BulkInt(int64(s.Millis))
		c.Out.BulkString("retry-num")
		c.Out.BulkInt(int64(s.Tries))
	}
}

// failures are the words of SENTINEL SIMULATE-FAILURE.
var failures = []struct {
	word string
	is   sentinel.Failure
}{
	{"crash-after-election", sentinel.CrashAfterElection},
	{"crash-after-promotion", sentinel.CrashAfterPromotion},
}

func (w *Watcher) simulate(c *command.Ctx) {
	var all sentinel.Failure
next:
	for _, word := range words(c, 2) {
		if strings.EqualFold(word, "help") {
			c.Out.Array(len(failures))
			for _, f := range failures {
				c.Out.BulkString(f.word)
			}
			return
		}
		for _, f := range failures {
			if strings.EqualFold(word, f.word) {
				all |= f.is
				continue next
			}
		}
		c.Fail(resp.ErrSimulation)
		return
	}
	w.look(func(m *sentinel.Machine, _ sentinel.Millis) { m.Simulate(all) })
	c.Out.OK()
}

// Publish is PUBLISH in Sentinel mode: other Sentinels say hello with it.
func (w *Watcher) Publish(c *command.Ctx) {
	if string(c.Argv[1]) != sentinel.HelloChannel {
		c.Fail(resp.ErrOnlyHello)
		return
	}
	_ = w.do(func(m *sentinel.Machine, now sentinel.Millis) { m.Hear(now, string(c.Argv[2])) }) // the file is our affair
	c.Out.Int(1)
}

// Role is ROLE in Sentinel mode.
func (w *Watcher) Role(c *command.Ctx) {
	var names []string
	w.look(func(m *sentinel.Machine, _ sentinel.Millis) { names = m.Names() })
	c.Out.Array(2)
	c.Out.BulkString("sentinel")
	c.Out.Array(len(names))
	for _, name := range names {
		c.Out.BulkString(name)
	}
}

// Register adds what INFO tells of the primaries.
func (w *Watcher) Register(s *stat.Section) {
	w.registerMetrics(s)
	s.Rows("what is watched, and how it is", func(emit func(name, value string)) {
		sum := w.Summary()
		tilted := int64(-1)
		if sum.Tilted {
			tilted = int64(sum.TiltedFor / 1000)
		}
		for _, row := range []struct {
			name string
			n    int64
		}{
			{"sentinel_masters", int64(len(sum.Primaries))}, {"sentinel_tilt", flag(sum.Tilted)}, {"sentinel_tilt_since_seconds", tilted},
			{"sentinel_running_scripts", int64(sum.Running)}, {"sentinel_scripts_queue_length", int64(sum.Scripts)},
			{"sentinel_simulate_failure_flags", int64(sum.Simulate)},
		} {
			emit(row.name, fmt.Sprint(row.n))
		}
		for i, p := range sum.Primaries {
			emit(fmt.Sprintf("master%d", i), fmt.Sprintf("name=%s,status=%s,address=%s:%d,slaves=%d,sentinels=%d",
				p.Name, p.Status, p.Host, p.Port, p.Replicas, p.Sentinels))
		}
	})
}

func help(c *command.Ctx) {
	c.Help(
		"CKQUORUM <master-name>",
		"    Return whether enough Sentinels can be reached for a failover.",
		"CONFIG SET <param> <value> [<param> <value> ...]",
		"    Change options of this Sentinel.",
		"CONFIG GET <param> [<param> ...]",
		"    Return options of this Sentinel.",
		"DEBUG [<param> <value> ...]",
		"    Return or change periods and time limits, in milliseconds.",
		"FAILOVER <master-name>",
		"    Promote a replica without asking other Sentinels.",
		"FLUSHCONFIG",
		"    Write the state into the configuration file.",
		"GET-MASTER-ADDR-BY-NAME <master-name>",
		"    Return host and port of a primary.",
		"INFO-CACHE <master-name> [<master-name> ...]",
		"    Return the last INFO of primaries and their replicas.",
		"IS-MASTER-DOWN-BY-ADDR <ip> <port> <current-epoch> <runid>",
		"    Return whether a primary is down, and vote.",
		"MASTER <master-name>",
		"    Describe a primary.",
		"MASTERS",
		"    Describe all primaries that are watched.",
		"MONITOR <name> <ip> <port> <quorum>",
		"    Begin to watch a primary.",
		"MYID",
		"    Return the id of this Sentinel.",
		"PENDING-SCRIPTS",
		"    List the scripts that run or are to run.",
		"REMOVE <master-name>",
		"    Stop watching a primary.",
		"REPLICAS <master-name>",
		"    Describe the replicas of a primary.",
		"RESET <pattern>",
		"    Forget replicas and other Sentinels of the primaries whose names match.",
		"SENTINELS <master-name>",
		"    Describe the other Sentinels that watch a primary.",
		"SET <master-name> <option> <value> [<option> <value> ...]",
		"    Change options of a primary.",
		"SIMULATE-FAILURE [CRASH-AFTER-ELECTION] [CRASH-AFTER-PROMOTION] [HELP]",
		"    Crash at certain moments of a failover.",
	)
}
