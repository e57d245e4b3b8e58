package sentinel

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// Statement is a line "sentinel <word> <word>…" of a configuration file, without its first word.
type Statement []string

// Kind is what the line is about, under the name it is written with.
func (s Statement) Kind() string {
	if len(s) == 0 {
		return ""
	}
	kind := strings.ToLower(s[0])
	switch kind {
	case "known-slave":
		return "known-replica"
	case "primary-reboot-down-after-period":
		return "master-reboot-down-after-period"
	}
	return kind
}

// StatementError says which statement is wrong, and why.
type StatementError struct {
	At  int
	Why string
}

func (e *StatementError) Error() string { return e.Why }

// options are what can be set of a primary.
type options struct {
	quorum               int // how many must say that it is down
	downAfter            Millis
	failoverTimeout      Millis
	rebootDownAfter      Millis // 0: a restart is no reason
	parallelSyncs        int
	notificationScript   string
	clientReconfigScript string
	authUser, authPass   string
	renamed              map[string]string // commands by their lower-case names
}

// option is one row of the table that the file, SENTINEL SET and the answers of both are made of.
type option struct {
	name  string
	words int // of its value
	// set is errValue when the value is wrong, or says what is.
	set func(m *Machine, p *primary, words []string) error
	// lines are the values to be written into the file, none when it is as it would be anyway. Nil: it has no line of its own.
	lines  func(p *primary) [][]string
	secret bool
	script bool // deny-scripts-reconfig protects it
	relink bool // connections are to be made anew
}

var errValue = errors.New("invalid value")

func millisOption(name string, least int64, initial Millis, at func(*primary) *Millis) option {
	return option{name: name, words: 1,
		set: func(_ *Machine, p *primary, words []string) error {
			n, err := strconv.ParseInt(words[0], 10, 64)
			if err != nil || n < least {
				return errValue
			}
			*at(p) = Millis(n)
			return nil
		},
		lines: func(p *primary) [][]string {
			return unless(*at(p) == initial, strconv.FormatInt(int64(*at(p)), 10))
		},
	}
}

// unless is a line with a value, or none.
func unless(needless bool, value string) [][]string {
	if needless {
		return nil
	}
	return [][]string{{value}}
}

func countOption(name string, initial int, at func(*primary) *int) option {
	return option{name: name, words: 1,
		set: func(_ *Machine, p *primary, words []string) error {
			n, err := strconv.Atoi(words[0])
			if err != nil || n <= 0 {
				return errValue
			}
			*at(p) = n
			return nil
		},
		lines: func(p *primary) [][]string { return unless(*at(p) == initial, strconv.Itoa(*at(p))) },
	}
}

func textOption(name string, at func(*primary) *string) option {
	return option{name: name, words: 1,
		set:   func(_ *Machine, p *primary, words []string) error { *at(p) = words[0]; return nil },
		lines: func(p *primary) [][]string { return unless(*at(p) == "", *at(p)) },
	}
}

func scriptOption(name, missing string, at func(*primary) *string) option {
	o := textOption(name, at)
	o.script = true
	o.set = func(m *Machine, p *primary, words []string) error {
		if words[0] != "" && !m.cfg.Executable(words[0]) {
			return errors.New(missing)
		}
		*at(p) = words[0]
		return nil
	}
	return o
}

// optionTable is in the order in which the file has them.
var optionTable = func() []option {
	quorum := countOption("quorum", 0, func(p *primary) *int { return &p.quorum })
	quorum.lines = nil // it stands behind monitor
	user := textOption("auth-user", func(p *primary) *string { return &p.authUser })
	password := textOption("auth-pass", func(p *primary) *string { return &p.authPass })
	user.relink, password.relink, password.secret = true, true, true
	usual := DefaultTimes()
	return []option{
		quorum,
		millisOption("down-after-milliseconds", 1, usual.DownAfter, func(p *primary) *Millis { return &p.downAfter }),
		millisOption("failover-timeout", 1, usual.FailoverTimeout, func(p *primary) *Millis { return &p.failoverTimeout }),
		countOption("parallel-syncs", 1, func(p *primary) *int { return &p.parallelSyncs }),
		scriptOption("notification-script", "Notification script seems non existing or non executable",
			func(p *primary) *string { return &p.notificationScript }),
		scriptOption("client-reconfig-script", "Client reconfiguration script seems non existing or non executable",
			func(p *primary) *string { return &p.clientReconfigScript }),
		password,
		user,
		millisOption("master-reboot-down-after-period", 0, 0, func(p *primary) *Millis { return &p.rebootDownAfter }),
		{name: "rename-command", words: 2, set: rename, lines: renames},
	}
}()

func rename(_ *Machine, p *primary, words []string) error {
	if words[0] == "" || words[1] == "" {
		return errValue
	}
	name := strings.ToLower(words[0])
	delete(p.renamed, name)
	if !strings.EqualFold(words[0], words[1]) {
		p.renamed[name] = words[1]
	}
	return nil
}

func renames(p *primary) (lines [][]string) {
	for name, to := range p.renamed {
		lines = append(lines, []string{name, to})
	}
	slices.SortFunc(lines, slices.Compare)
	return lines
}

// findOption is the option with this name, nil when there is none.
func findOption(name string) *option {
	name = Statement{name}.Kind()
	for i := range optionTable {
		if optionTable[i].name == name {
			return &optionTable[i]
		}
	}
	return nil
}

// globals are what can be set of this Sentinel.
type globals struct {
	resolveHostnames  bool
	announceHostnames bool
	announceIP        string // "": the address that servers see
	announcePort      int    // 0: Config.Port
	sentinelUser      string
	sentinelPass      string
	denyScripts       bool // SENTINEL SET may not change scripts
}

func defaultGlobals() globals { return globals{denyScripts: true} }

// global is a row of the same kind of table for SENTINEL CONFIG and the file.
type global struct {
	name   string
	set    func(g *globals, value string) bool
	get    func(g *globals) string
	fixed  bool // not for SENTINEL CONFIG
	relink bool // the connections with other Sentinels are to be made anew
}

func yesNo(name string, at func(*globals) *bool) global {
	return global{name: name,
		set: func(g *globals, value string) bool {
			*at(g) = strings.EqualFold(value, "yes")
			return *at(g) || strings.EqualFold(value, "no")
		},
		get: func(g *globals) string {
			if *at(g) {
				return "yes"
			}
			return "no"
		},
	}
}

func word(name string, at func(*globals) *string) global {
	return global{name: name,
		set: func(g *globals, value string) bool { *at(g) = value; return true },
		get: func(g *globals) string { return *at(g) },
	}
}

// globalTable is in the order in which SENTINEL CONFIG GET answers.
var globalTable = func() []global {
	deny := yesNo("deny-scripts-reconfig", func(g *globals) *bool { return &g.denyScripts })
	deny.fixed = true
	port := global{name: "announce-port",
		set: func(g *globals, value string) bool {
			n, err := strconv.Atoi(value)
			g.announcePort = n
			return err == nil && validPort(n)
		},
		get: func(g *globals) string { return strconv.Itoa(g.announcePort) },
	}
	user := word("sentinel-user", func(g *globals) *string { return &g.sentinelUser })
	password := word("sentinel-pass", func(g *globals) *string { return &g.sentinelPass })
	user.relink, password.relink = true, true
	return []global{
		deny,
		yesNo("resolve-hostnames", func(g *globals) *bool { return &g.resolveHostnames }),
		yesNo("announce-hostnames", func(g *globals) *bool { return &g.announceHostnames }),
		word("announce-ip", func(g *globals) *string { return &g.announceIP }),
		port,
		user,
		password,
	}
}()

func findGlobal(name string) *global {
	for i := range globalTable {
		if strings.EqualFold(globalTable[i].name, name) {
			return &globalTable[i]
		}
	}
	return nil
}

// Times are the periods and time limits of the protocol. SENTINEL DEBUG changes them.
type Times struct {
	Info, Ping, Ask, Publish Millis // how often
	DownAfter                Millis // of primaries for which nothing else is said
	FailoverTimeout          Millis // as DownAfter
	TiltTrigger              Millis // time between two ticks that is not believed
	TiltPeriod               Millis
	Reconf                   Millis // a replica that was told to follow another has done so
	Reconnect                Millis // a connection lives at least
	Election                 Millis
	ScriptRuntime            Millis
	ScriptRetry              Millis
}

// timeTable has them in the order in which SENTINEL DEBUG answers.
var timeTable = []struct {
	name    string
	at      func(*Times) *Millis
	initial Millis
}{
	{"info-period", func(t *Times) *Millis { return &t.Info }, 10000},
	{"ping-period", func(t *Times) *Millis { return &t.Ping }, 1000},
	{"ask-period", func(t *Times) *Millis { return &t.Ask }, 1000},
	{"publish-period", func(t *Times) *Millis { return &t.Publish }, 2000},
	{"default-down-after", func(t *Times) *Millis { return &t.DownAfter }, 30000},
	{"default-failover-timeout", func(t *Times) *Millis { return &t.FailoverTimeout }, 180000},
	{"tilt-trigger", func(t *Times) *Millis { return &t.TiltTrigger }, 2000},
	{"tilt-period", func(t *Times) *Millis { return &t.TiltPeriod }, 30000},
	{"slave-reconf-timeout", func(t *Times) *Millis { return &t.Reconf }, 10000},
	{"min-link-reconnect-period", func(t *Times) *Millis { return &t.Reconnect }, 15000},
	{"election-timeout", func(t *Times) *Millis { return &t.Election }, 10000},
	{"script-max-runtime", func(t *Times) *Millis { return &t.ScriptRuntime }, 60000},
	{"script-retry-delay", func(t *Times) *Millis { return &t.ScriptRetry }, 30000},
}

// IsOption reports whether SENTINEL SET, CONFIG or DEBUG knows a name in lower case.
func IsOption(name string) bool {
	for _, row := range timeTable {
		if row.name == name {
			return true
		}
	}
	return findOption(name) != nil || findGlobal(name) != nil
}

// DefaultTimes are those of Redis.
func DefaultTimes() (t Times) {
	for _, row := range timeTable {
		*row.at(&t) = row.initial
	}
	return t
}

// rank is when a statement is read: who resolves names before the names, primaries before what is said of them.
func (s Statement) rank() int {
	switch kind := s.Kind(); {
	case findGlobal(kind) != nil:
		return 0
	case kind == "monitor":
		return 1
	}
	return 2
}

// load reads the statements, whatever their order.
func (m *Machine) load(statements []Statement) *StatementError {
	order := make([]int, len(statements))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return statements[a].rank() - statements[b].rank() })
	for _, i := range order {
		if why := m.read(statements[i]); why != "" {
			return &StatementError{i, why}
		}
	}
	return nil
}

const (
	noStatement = "Unrecognized sentinel configuration statement."
	noPrimary   = "No such master with specified name."
)

// read reads one statement and returns what is wrong with it.
func (m *Machine) read(s Statement) (why string) {
	kind := s.Kind()
	if g := findGlobal(kind); g != nil && len(s) == 2 {
		if !g.set(&m.globals, s[1]) {
			return "Invalid value for " + kind + "."
		}
		return ""
	}
	switch {
	case kind == "myid" && len(s) == 2:
		if len(s[1]) != len(m.cfg.ID) {
			return "Malformed Sentinel id in myid option."
		}
		m.id = s[1]
		return ""
	case kind == "current-epoch" && len(s) == 2:
		m.epoch = max(m.epoch, number(s[1]))
		return ""
	case kind == "monitor" && len(s) == 5:
		port, quorum := int(number(s[3])), int(number(s[4]))
		if err := m.add(s[1], s[2], port, quorum); err != "" {
			return strings.TrimPrefix(string(err), "ERR ")
		}
		return ""
	}
	o := findOption(kind)
	if o != nil && (o.lines == nil || len(s) != 2+o.words) || o == nil && !known(s) {
		return noStatement
	}
	p := m.primaries[s[1]]
	if p == nil {
		return noPrimary
	}
	if o == nil {
		return m.recall(p, s)
	}
	if o.name == "rename-command" && p.renamed[strings.ToLower(s[2])] != "" {
		return "Same command renamed multiple times with rename-command."
	}
	switch err := o.set(m, p, s[2:]); {
	case err == nil:
		return ""
	case errors.Is(err, errValue):
		return "negative or zero time parameter."
	default:
		return err.Error() + "."
	}
}

// known reports whether a statement is about what was learnt of a primary.
func known(s Statement) bool {
	switch s.Kind() {
	case "config-epoch", "leader-epoch":
		return len(s) == 3
	case "known-replica":
		return len(s) == 4
	case "known-sentinel":
		return len(s) == 4 || len(s) == 5 // the old form has no id
	}
	return false
}

// recall reads what was learnt of a primary before a restart.
func (m *Machine) recall(p *primary, s Statement) (why string) {
	switch s.Kind() {
	case "config-epoch":
		p.configEpoch = number(s[2])
		m.epoch = max(m.epoch, p.configEpoch)
	case "leader-epoch":
		p.leaderEpoch = number(s[2])
		m.epoch = max(m.epoch, p.leaderEpoch)
	case "known-replica", "known-sentinel":
		port := int(number(s[3]))
		if !validPort(port) {
			return "Invalid port number."
		}
		a, ok := m.resolve(s[2], port)
		if !ok && !m.globals.resolveHostnames {
			return "Can't resolve instance hostname."
		}
		if s.Kind() == "known-replica" {
			if p.replicas[m.replicaName(a)] != nil {
				return "Duplicate hostname and port for replica."
			}
			m.addReplica(p, a)
		} else if len(s) == 5 {
			if p.peers[s[4]] != nil {
				return "Duplicate runid for sentinel."
			}
			m.addPeer(p, s[4], a)
		}
	}
	return ""
}

// number reads a number as C's strtoull does: what is none is 0.
func number(s string) uint64 {
	digits := len(s) - len(strings.TrimLeft(s, "0123456789"))
	n, _ := strconv.ParseUint(s[:digits], 10, 64)
	return n
}

// Statements are what the configuration file must say for a restart to go on from here.
func (m *Machine) Statements() (all []Statement) {
	add := func(words ...string) { all = append(all, words) }
	add("myid", m.id)
	initial := defaultGlobals()
	for _, g := range globalTable {
		if value := g.get(&m.globals); value != g.get(&initial) {
			add(g.name, value)
		}
	}
	for _, p := range sorted(m.primaries) {
		at := p.current()
		add("monitor", p.name, m.host(at), strconv.Itoa(at.Port), strconv.Itoa(p.quorum))
		for _, o := range optionTable {
			if o.lines == nil {
				continue
			}
			for _, values := range o.lines(p) {
				add(append([]string{o.name, p.name}, values...)...)
			}
		}
		add("config-epoch", p.name, strconv.FormatUint(p.configEpoch, 10))
		add("leader-epoch", p.name, strconv.FormatUint(p.leaderEpoch, 10))
		for _, r := range sorted(p.replicas) {
			a := r.addr
			if a.same(at) { // promoted already: the old primary takes its place
				a = p.addr
			}
			add("known-replica", p.name, m.host(a), strconv.Itoa(a.Port))
		}
		for _, s := range sorted(p.peers) {
			add("known-sentinel", p.name, m.host(s.addr), strconv.Itoa(s.addr.Port), s.runID)
		}
	}
	add("current-epoch", strconv.FormatUint(m.epoch, 10))
	return all
}
