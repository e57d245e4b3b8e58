// Package sentinel is the logic of Sentinel mode as one pure machine: it watches primaries with their replicas, agrees with
// other Sentinels that a primary is down, has one of them elected, and that one promotes a replica. cluster/sentinel/watch drives it.
// It must not know sockets, files, clocks or clients.
//
// The protocol is that of Redis' own Sentinels, so that theirs and ours watch and vote together: everyone publishes what
// he knows in the channel __sentinel__:hello of every server he watches, and asks the others with SENTINEL
// IS-MASTER-DOWN-BY-ADDR, whose answer is a vote as well.
//
// # How it is driven
//
// A call tells the machine that something has happened, and at what time; Take then says what must be done about it:
//
//	m, err := sentinel.New(cfg, statements, now)
//	for {
//		perform(m.Take())           // in the order of Effects' fields
//		… wait for what comes first: the time Effects.Wake, news of a connection, an operator …
//		m.Tick(now)                 // or Opened, Received, Lost, Vote, Set, …
//	}
//
// Same Config, statements, calls and times give the same effects. A Machine is not safe for concurrent use.
//
// # Where to find what
//
// link.go connects and asks, info.go reads what servers say about themselves, hello.go what other Sentinels say, down.go decides
// who is down, vote.go who leads, failover.go carries a failover out, handover.go handles an old primary that still runs.
// options.go is the table of what can be set, and the file; operator.go is what the SENTINEL commands do, script.go runs the
// scripts that are to be told.
package sentinel

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// Millis is a time on the driver's clock, or the distance of two, in milliseconds. The clock must not stand still while
// the machine sleeps, nor jump when somebody sets the time of day.
type Millis int64

// Config is what the machine is told once. All fields but Resolving are required.
type Config struct {
	// Seed feeds the machine's dice: Sentinels that do everything at the same moment would divide every vote.
	Seed uint64
	// ID is this Sentinel's id if the statements have none: 40 hex digits.
	ID string
	// Port is what others are told unless announce-port says otherwise.
	Port int
	// Password is for other Sentinels, where there is no sentinel-pass (requirepass).
	Password string
	// Resolve returns the IP address of a host name, "" when it is not known now. It may not take long.
	Resolve func(host string) string
	// Resolving reports whether the first lookup of a host name is still running.
	Resolving func(host string) bool
	// Executable reports whether a file can be run.
	Executable func(path string) bool
}

// Machine is one Sentinel.
type Machine struct {
	cfg  Config
	now  Millis // of the call under way
	rand *rand.Rand
	out  Effects

	id        string
	epoch     uint64 // Invariant: ≥ every configEpoch and leaderEpoch
	globals   globals
	times     Times
	primaries map[string]*primary // by name

	conns    map[ConnID]*conn
	lastConn ConnID
	probes   []probe

	ticked    Millis // the last Tick
	tilted    bool   // the clock did something odd: look, but do not act
	tiltSince Millis

	scripts    []*job // oldest first
	lastScript int
	simulate   Failure
}

// Effects is what must happen now, in field order.
type Effects struct {
	// Save: what Statements returns must be durable before anything below is done. A vote that a crash forgets is a double vote.
	Save bool
	// Wires is about connections, and what to send over them, in this order.
	Wires []Wire
	// Events are for the log and for subscribers.
	Events []Event
	// Scripts are to be started, Kill are those to be ended.
	Scripts []Script
	Kill    []int
	// Crash: end the process at once, with code 99 (SENTINEL SIMULATE-FAILURE).
	Crash bool
	// Wake is when Tick must be called next.
	Wake Millis
}

// ConnID names a connection. It is never used again.
type ConnID uint64

// Wire is one thing to do with a connection: open it to Addr when that is not empty, send a command when there is one, else
// close it. What is sent while it is being opened waits for that.
type Wire struct {
	Conn ConnID
	Addr string // host:port
	Argv []string
}

// Level is how much an event matters, in the words of the log.
type Level uint8

const (
	Debug Level = iota // not published
	Verbose
	Notice
	Warning // scripts are told, too
)

// Event is something that happened. Channel is where it is published, "" when it is only for the log.
type Event struct {
	Level   Level
	Channel string
	Text    string
}

// kind says what is watched.
type kind uint8

const (
	ofPrimary kind = iota
	ofReplica
	ofPeer // another Sentinel
)

var kindNames = [...]string{"master", "slave", "sentinel"}

// node is what primaries, replicas and other Sentinels have in common.
type node struct {
	kind  kind
	name  string // of a replica ip:port, of a Sentinel its id
	addr  Addr
	runID string
	of    *primary // which it belongs to; of a primary itself
	link  *link
	gone  bool // not watched any more: late replies are nobody's

	down      bool   // it does not answer us ("subjectively down")
	downSince Millis // the last time it went down, 0: it never did
	killed    bool   // SCRIPT KILL was sent since it went down

	helloAt  Millis // when the next hello is due
	greeting *conn  // over which a hello is under way

	// Of primaries and replicas, from INFO.
	asking    *conn  // over which INFO is under way
	info      string // as it came
	infoAt    Millis // 0: it never came
	said      report
	roleSince Millis
	// followsSince is when a replica began to follow whom it follows now.
	followsSince Millis
	correctedAt  Millis // see Machine.correct
}

// primary is a primary that was given a name, with all that belongs to it.
type primary struct {
	node
	options
	configEpoch uint64 // of the failover that made this one the primary
	replicas    map[string]*replica
	peers       map[string]*peer // by id

	agreed      bool // enough Sentinels say that it is down ("objectively down")
	agreedSince Millis
	rebooting   bool // it was started anew and has not answered PONG since
	rebootSince Millis

	// The vote of this Sentinel. Both are durable: at most one vote in an epoch.
	leader      string // "" after a restart, although leaderEpoch is known
	leaderEpoch uint64

	// A failover that this Sentinel tries or leads. Invariant: promoted is nil before promoting.
	step          step
	stepSince     Millis
	failoverEpoch uint64
	triedAt       Millis // when this or another Sentinel last began one, with a random delay; 0: never
	toldWaiting   Millis // triedAt of which the log knows that the next attempt has to wait
	forced        bool   // SENTINEL FAILOVER asked for it: no vote is needed
	promoted      *replica
	catchUp       catchUp
}

// replica is one of a primary's.
type replica struct {
	node
	turn   turn // where it stands on its way to the new primary
	sentAt Millis
}

// peer is another Sentinel that watches the same primary. The same process is one peer for each primary, all over one link.
type peer struct {
	node
	heardAt Millis // its last hello

	questioned *conn // over which it is being asked whether the primary is down
	answeredAt Millis
	saysDown   bool
	votedFor   string // "" when it did not vote
	votedEpoch uint64
}

// New returns a machine that watches what the statements of a configuration file say.
func New(cfg Config, statements []Statement, now Millis) (*Machine, *StatementError) {
	m := &Machine{
		cfg: cfg, now: now, ticked: now, id: cfg.ID, rand: rand.New(rand.NewPCG(cfg.Seed, 0)), times: DefaultTimes(),
		globals: defaultGlobals(), primaries: map[string]*primary{}, conns: map[ConnID]*conn{},
	}
	if err := m.load(statements); err != nil {
		return nil, err
	}
	m.out.Save = m.id == cfg.ID
	m.tell(Notice, "", "Sentinel ID is "+m.id)
	for _, p := range sorted(m.primaries) {
		m.tellMonitor(p)
	}
	return m, nil
}

// Take returns what must happen now, and forgets it.
func (m *Machine) Take() Effects {
	out := m.out
	m.out = Effects{Wake: out.Wake}
	return out
}

// ID is this Sentinel's id.
func (m *Machine) ID() string { return m.id }

// tickEvery is the shortest time between two ticks; up to as much again is left to chance, so that Sentinels that were started
// together do not go on asking for votes at the same time.
const tickEvery Millis = 50

// Tick does what is due. It must be called at Effects.Wake, and may be at any time.
func (m *Machine) Tick(now Millis) {
	m.now = now
	m.checkClock()
	m.expireProbes()
	for _, p := range sorted(m.primaries) {
		m.attend(&p.node)
		if !m.tilted {
			m.decide(p)
		}
		for _, r := range sorted(p.replicas) {
			m.attend(&r.node)
		}
		for _, s := range sorted(p.peers) {
			m.attend(&s.node)
		}
		if p.step == concluding {
			m.conclude(p)
		}
	}
	m.runScripts()
	m.out.Wake = now + tickEvery + Millis(m.rand.Int64N(int64(tickEvery)))
}

// checkClock notices that the machine was asleep or that time jumped: everything looks as if it had not answered for long
// then. Until it has looked long enough, nobody is declared down.
func (m *Machine) checkClock() {
	passed := m.now - m.ticked
	m.ticked = m.now
	switch {
	case passed < 0 || passed > m.times.TiltTrigger:
		m.tilted, m.tiltSince = true, m.now
		m.tell(Warning, "+tilt", "#tilt mode entered")
	case m.tilted && m.now-m.tiltSince >= m.times.TiltPeriod:
		m.tilted = false
		m.tell(Warning, "-tilt", "#tilt mode exited")
	}
}

// attend does for one node what all kinds need.
func (m *Machine) attend(n *node) {
	m.connect(n)
	m.inquire(n)
	if !m.tilted {
		m.judge(n)
	}
}

// decide does what is a primary's only.
func (m *Machine) decide(p *primary) {
	m.countReports(p)
	if m.shouldFailOver(p) {
		m.beginFailover(p)
		m.askPeers(p, true)
	}
	m.failOver(p)
	m.askPeers(p, false)
}

// tell emits an event that is about no node in particular.
func (m *Machine) tell(l Level, channel, text string) {
	m.out.Events = append(m.out.Events, Event{l, channel, text})
}

// tellOf emits an event about n, whose description stands before more. The notification script hears of warnings.
func (m *Machine) tellOf(n *node, l Level, channel, more string) {
	m.tellScript(n, l, channel, m.describe(n)+more)
}

// tellScript is tellOf with a text that does not begin with the description.
func (m *Machine) tellScript(n *node, l Level, channel, text string) {
	m.tell(l, channel, text)
	if l == Warning && n.of.notificationScript != "" {
		m.schedule(n.of.notificationScript, channel, text)
	}
}

// describe is "<kind> <name> <ip> <port>", and behind an @ the primary it belongs to.
func (m *Machine) describe(n *node) string {
	text := kindNames[n.kind] + " " + n.name + " " + m.shown(n.addr)
	if n.kind != ofPrimary {
		text += " @ " + n.of.name + " " + m.shown(n.of.addr)
	}
	return text
}

// save says that the state must be written.
func (m *Machine) save() { m.out.Save = true }

// watched is a *primary, *replica or *peer.
type watched interface{ base() *node }

func (n *node) base() *node { return n }

// sorted are the nodes in the order of their names, in which everything is done.
func sorted[T watched](nodes map[string]T) []T {
	list := make([]T, 0, len(nodes))
	for _, n := range nodes {
		list = append(list, n)
	}
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(a.base().name, b.base().name) })
	return list
}
