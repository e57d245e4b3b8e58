package sentinel

import (
	"cmp"
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

// world is a network of servers and Sentinels in virtual time. What happens depends on the seed alone.
type world struct {
	t     *testing.T
	now   Millis
	rand  *rand.Rand
	queue deeds
	plans uint64
	hosts map[int]*host
	cut   map[[2]int]bool // ports that do not hear each other, the smaller first
	ports []int           // of hosts, in the order in which they were added
	log   []string        // events of all Sentinels

	led   map[string]string // "<primary> <epoch>" → who was elected
	voted map[string]string // "<Sentinel> <epoch>" → for whom
	wrong []string          // what must never be: a second vote or leader

	latency Millis // of each message, in addition to 1 to 3 ms

	// forgetful: files are not written. Tests see with it that what is wrong is noticed.
	forgetful bool
}

type deed struct {
	at   Millis
	plan uint64
	do   func()
}

// deeds is a heap: first by time, then in the order in which they were planned.
type deeds []deed

func (q deeds) Len() int { return len(q) }
func (q deeds) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].plan < q[j].plan
}
func (q deeds) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *deeds) Push(x any)   { *q = append(*q, x.(deed)) }
func (q *deeds) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

// host is a server, or a Sentinel if m is not nil.
type host struct {
	w       *world
	port    int
	alive   bool
	stopped bool // SIGSTOP: it hears, and answers once it goes on
	backlog []func()
	life    int // counts its starts
	pipes   map[*pipe]bool

	// A server.
	follows  int // port; 0: it is a primary
	offset   int
	priority int
	pauseEnd Millis // of CLIENT PAUSE WRITE
	noPause  bool   // it denies CLIENT PAUSE
	refuses  bool   // it aborts every transaction
	aborted  int
	hears    map[*pipe]bool // connections that subscribed

	// A Sentinel.
	m     *Machine
	disk  []Statement
	conns map[ConnID]*pipe
	wake  Millis
}

// pipe is a connection of a Sentinel with a host.
type pipe struct {
	from, to *host
	id       ConnID
	open     bool
	over     bool
	early    [][]string // sent before it was open
	ready    [2]Millis  // when the next bytes may arrive, there and back: a connection keeps its order
	multi    []string
	held     [][]string // a PUBLISH at a paused server, and what follows it
}

func newWorld(t *testing.T, seed uint64) *world {
	return &world{t: t, now: 1_000_000, rand: rand.New(rand.NewPCG(seed, 1)), hosts: map[int]*host{}, cut: map[[2]int]bool{}, led: map[string]string{}, voted: map[string]string{}}
}

func (w *world) after(d Millis, do func()) {
	w.plans++
	heap.Push(&w.queue, deed{w.now + d, w.plans, do})
}

// run lets time pass.
func (w *world) run(d Millis) {
	end := w.now + d
	for len(w.queue) > 0 && w.queue[0].at <= end {
		x := heap.Pop(&w.queue).(deed)
		w.now = x.at
		x.do()
	}
	w.now = end
}

// until runs until something is so, and returns how long that took.
func (w *world) until(limit Millis, what string, ok func() bool) Millis {
	w.t.Helper()
	start := w.now
	for !ok() {
		if w.now-start > limit {
			w.t.Fatalf("not within %d ms: %s\n%s", limit, what, strings.Join(w.log, "\n"))
		}
		w.run(50)
	}
	return w.now - start
}

func (w *world) add(port int) *host {
	h := &host{w: w, port: port, priority: 100, conns: map[ConnID]*pipe{}}
	w.hosts[port] = h
	w.ports = append(w.ports, port)
	return h
}

// server adds a running server.
func (w *world) server(port, follows int) *host {
	h := w.add(port)
	h.follows = follows
	h.start()
	return h
}

// sentinel adds a running Sentinel with a file.
func (w *world) sentinel(port int, file ...string) *host {
	h := w.add(port)
	for _, line := range file {
		h.disk = append(h.disk, strings.Fields(line))
	}
	h.disk = append(h.disk, Statement{"myid", fmt.Sprintf("%040d", port)})
	h.start()
	return h
}

func (h *host) isSentinel() bool { return h.disk != nil }

func (h *host) start() {
	h.alive, h.stopped, h.backlog = true, false, nil
	h.life++
	h.pipes, h.hears = map[*pipe]bool{}, map[*pipe]bool{}
	if !h.isSentinel() {
		return
	}
	h.conns = map[ConnID]*pipe{}
	m, err := New(h.config(), h.disk, h.w.now)
	require.Nil(h.w.t, err)
	h.m = m
	h.perform()
	h.tick()
}

func (h *host) config() Config {
	return Config{
		Seed: h.w.rand.Uint64(), ID: strings.Repeat("f", 40), Port: h.port,
		Resolve:    func(name string) string { return map[string]string{"localhost": "127.0.0.1"}[name] },
		Executable: func(path string) bool { return strings.HasPrefix(path, "/") },
	}
}

func (h *host) tick() {
	life := h.life
	h.w.after(max(1, h.wake-h.w.now), func() {
		switch {
		case h.life != life || !h.alive:
		case h.stopped: // one timer runs out meanwhile, not many
			h.backlog = append(h.backlog, func() {
				h.m.Tick(h.w.now)
				h.perform()
				h.tick()
			})
		default:
			h.act(func() { h.m.Tick(h.w.now) })
			h.tick()
		}
	})
}

// act runs f now, or when the host goes on.
func (h *host) act(f func()) {
	if h.stopped {
		h.backlog = append(h.backlog, f)
		return
	}
	f()
	if h.isSentinel() {
		h.perform()
	}
}

func (h *host) kill() {
	h.alive = false
	h.life++
	for _, p := range h.w.pipesOf(h) {
		p.end("connection reset")
	}
}

func (h *host) stop() { h.stopped = true }

func (h *host) resume() {
	h.stopped = false
	backlog := h.backlog
	h.backlog = nil
	for _, f := range backlog {
		h.act(f)
	}
}

// pipesOf are the connections of a host at both ends, in a stable order.
func (w *world) pipesOf(h *host) (all []*pipe) {
	for _, port := range w.ports {
		if s := w.hosts[port]; s.isSentinel() {
			for _, p := range s.conns {
				if p.from == h || p.to == h {
					all = append(all, p)
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b *pipe) int { return cmp.Or(a.from.port-b.from.port, cmp.Compare(a.id, b.id)) })
	return all
}

func pair(a, b int) [2]int { return [2]int{min(a, b), max(a, b)} }

// perform does what a Sentinel's machine asks for.
func (h *host) perform() {
	out := h.m.Take()
	if out.Save && !h.w.forgetful {
		h.disk = h.m.Statements()
	}
	for _, x := range out.Wires {
		p := h.conns[x.Conn]
		switch {
		case x.Addr != "":
			port, err := strconv.Atoi(strings.TrimPrefix(x.Addr, "127.0.0.1:"))
			require.NoError(h.w.t, err)
			p = &pipe{from: h, to: h.w.hosts[port], id: x.Conn}
			h.conns[x.Conn] = p
			p.dial()
		case p == nil:
		case x.Argv != nil && !p.open:
			p.early = append(p.early, x.Argv)
		case x.Argv != nil:
			p.carry(x.Argv)
		default:
			p.over = true
			delete(h.conns, x.Conn)
			if p.to != nil {
				delete(p.to.hears, p)
			}
		}
	}
	for _, e := range out.Events {
		h.note(e)
	}
	for _, s := range out.Scripts {
		h.script(s)
	}
	for _, id := range out.Kill {
		h.w.after(1, func() { h.act(func() { h.m.ScriptEnded(h.w.now, id, 9, 0) }) })
	}
	h.wake = out.Wake
	if out.Crash {
		h.kill()
	}
}

// script runs a script that ends as its name says: /hangs not at all, /code1 with exit code 1.
func (h *host) script(s Script) {
	w := h.w
	w.log = append(w.log, fmt.Sprintf("%8d %d runs %s", w.now-1_000_000, h.port, strings.Join(s.Argv, " ")))
	h.m.ScriptStarted(s.ID, 100+s.ID)
	if code, ends := strings.CutPrefix(s.Argv[0], "/code"); ends {
		w.after(5, func() { h.act(func() { h.m.ScriptEnded(w.now, s.ID, 0, int(number(code))) }) })
	}
}

// note logs an event and checks what must hold of votes.
func (h *host) note(e Event) {
	w := h.w
	if e.Channel != "" && e.Level > Debug {
		w.log = append(w.log, fmt.Sprintf("%8d %d %s %s", w.now-1_000_000, h.port, e.Channel, e.Text))
	}
	switch e.Channel {
	case "+vote-for-leader":
		leader, epoch, _ := strings.Cut(e.Text, " ")
		key := h.m.id + " " + epoch
		if before := w.voted[key]; before != "" && before != leader {
			w.wrong = append(w.wrong, fmt.Sprintf("%d voted for %s and %s in epoch %s", h.port, before, leader, epoch))
		}
		w.voted[key] = leader
	case "+elected-leader":
		p := h.m.primaries[strings.Fields(e.Text)[1]]
		if p == nil || p.forced {
			return
		}
		key := p.name + " " + itoa(p.failoverEpoch)
		if before := w.led[key]; before != "" && before != h.m.id {
			w.wrong = append(w.wrong, fmt.Sprintf("%s and %s lead in epoch %s", before, h.m.id, key))
		}
		w.led[key] = h.m.id
	}
}

func (p *pipe) blocked() bool { return p.to == nil || p.from.w.cut[pair(p.from.port, p.to.port)] }

func (p *pipe) dial() {
	w := p.from.w
	w.after(1+Millis(w.rand.Int64N(3)), func() {
		if p.over {
			return
		}
		if p.blocked() {
			w.after(2000, func() { p.end("i/o timeout") })
			return
		}
		if !p.to.alive {
			p.end("connection refused")
			return
		}
		p.open = true
		p.from.act(func() { p.from.m.Opened(w.now, p.id, "127.0.0.1") })
		for _, argv := range p.early {
			p.carry(argv)
		}
		p.early = nil
	})
}

func (p *pipe) end(why string) {
	if p.over {
		return
	}
	p.over = true
	if p.to != nil {
		delete(p.to.hears, p)
	}
	delete(p.from.conns, p.id)
	if p.from.alive {
		p.from.act(func() { p.from.m.Lost(p.from.w.now, p.id, why) })
	}
}

// arrive runs f at the other end, behind what was sent before.
func (p *pipe) arrive(way int, f func()) {
	w := p.from.w
	p.ready[way] = max(p.ready[way], w.now+w.latency+1+Millis(w.rand.Int64N(3)))
	w.after(p.ready[way]-w.now, func() {
		if !p.over && !p.blocked() { // else TCP goes on trying; here it is lost until the connection is given up
			f()
		}
	})
}

func (p *pipe) carry(argv []string) {
	p.arrive(0, func() {
		p.held = append(p.held, argv)
		if len(p.held) == 1 {
			p.execute()
		}
	})
}

func (p *pipe) execute() {
	for ; len(p.held) > 0 && !p.over; p.held = p.held[1:] {
		argv := p.held[0]
		if p.to.paused() && argv[0] == "PUBLISH" {
			p.to.w.after(10, p.execute)
			return
		}
		p.to.act(func() { p.reply(p.to.answer(p, argv)) })
	}
}

func (h *host) paused() bool { return h.w.now < h.pauseEnd }

func (p *pipe) reply(v resp.Value) {
	p.arrive(1, func() {
		p.from.act(func() { p.from.m.Received(p.from.w.now, p.id, v) })
	})
}

func simple(s string) resp.Value { return resp.Value{Kind: resp.KindSimple, Str: []byte(s)} }
func bulk(s string) resp.Value   { return resp.Value{Kind: resp.KindBulk, Str: []byte(s)} }
func integerOf(n int64) resp.Value {
	return resp.Value{Kind: resp.KindInt, Int: n}
}
func list(elems ...resp.Value) resp.Value { return resp.Value{Kind: resp.KindArray, Elems: elems} }

// answer is what the host says to a command.
func (h *host) answer(p *pipe, argv []string) resp.Value {
	if h.isSentinel() {
		switch argv[0] {
		case "PUBLISH":
			h.m.Hear(h.w.now, argv[2])
			return integerOf(1)
		case "SENTINEL":
			port, _ := strconv.Atoi(argv[3])
			b := h.m.Vote(h.w.now, argv[2], port, number(argv[4]), argv[5])
			down := int64(0)
			if b.Down {
				down = 1
			}
			leader := b.Leader
			if leader == "" {
				leader = "*"
			}
			return list(integerOf(down), bulk(leader), integerOf(int64(b.Epoch)))
		case "PING":
			return simple("PONG")
		}
		return simple("OK")
	}
	if p.multi != nil && argv[0] != "EXEC" {
		p.multi = append(p.multi, strings.Join(argv, " "))
		return simple("QUEUED")
	}
	switch argv[0] {
	case "PING":
		return simple("PONG")
	case "INFO":
		return bulk(h.info())
	case "SUBSCRIBE":
		h.hears[p] = true
		return list(bulk("subscribe"), bulk(argv[1]), integerOf(1))
	case "PUBLISH":
		var all []*pipe
		for s := range h.hears {
			all = append(all, s)
		}
		slices.SortFunc(all, func(a, b *pipe) int { return cmp.Or(a.from.port-b.from.port, cmp.Compare(a.id, b.id)) })
		for _, s := range all {
			s.reply(list(bulk("message"), bulk(argv[1]), bulk(argv[2])))
		}
	case "CLIENT":
		switch {
		case argv[1] == "UNPAUSE":
			h.pauseEnd = 0
		case argv[1] == "PAUSE" && h.noPause:
			return resp.Value{Kind: resp.KindError, Str: []byte("NOPERM")}
		case argv[1] == "PAUSE":
			h.pauseEnd = max(h.pauseEnd, h.w.now+Millis(number(argv[2])))
		}
	case "MULTI":
		p.multi = []string{""}
	case "EXEC":
		if h.refuses {
			h.aborted++
			p.multi = nil
		}
		for _, call := range p.multi {
			if rest, is := strings.CutPrefix(call, "SLAVEOF "); is {
				words := strings.Fields(rest)
				h.follows, _ = strconv.Atoi(words[1]) // ONE is none
			}
		}
		p.multi = nil
	}
	return simple("OK")
}

func (h *host) info() string {
	b := fmt.Sprintf("# Server\r\nrun_id:%040d\r\n# Replication\r\n", h.port*1000+h.life)
	if !h.paused() {
		b += "paused_actions:none\r\n"
	}
	if h.follows == 0 {
		b += fmt.Sprintf("role:master\r\nmaster_repl_offset:%d\r\n", h.offset)
		i := 0
		for _, port := range h.w.ports {
			if r := h.w.hosts[port]; !r.isSentinel() && r.alive && r.follows == h.port {
				b += fmt.Sprintf("slave%d:ip=127.0.0.1,port=%d,state=online,offset=%d,lag=0\r\n", i, port, r.offset)
				i++
			}
		}
		return b
	}
	b += fmt.Sprintf("role:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:%d\r\n", h.follows)
	if up := h.w.hosts[h.follows]; up != nil && up.alive && !up.stopped && !h.w.cut[pair(h.port, up.port)] {
		b += "master_link_status:up\r\n"
	} else {
		b += "master_link_status:down\r\nmaster_link_down_since_seconds:1\r\n"
	}
	return b + fmt.Sprintf("slave_repl_offset:%d\r\nslave_priority:%d\r\nreplica_announced:1\r\n", h.offset, h.priority)
}

// settled reports whether all Sentinels that run name the same primary, it is one, and all servers that run follow it.
func (w *world) settled(name string) bool {
	at := 0
	for _, port := range w.ports {
		h := w.hosts[port]
		if !h.isSentinel() || !h.alive {
			continue
		}
		_, now, ok := h.m.Address(name)
		if p := h.m.primaries[name]; !ok || at != 0 && now != at || p.down || p.step != idle {
			return false
		}
		at = now
	}
	for _, port := range w.ports {
		if h := w.hosts[port]; !h.isSentinel() && h.alive && (port == at) != (h.follows == 0) || !h.isSentinel() && h.alive && port != at && h.follows != at {
			return false
		}
	}
	return w.hosts[at] != nil && w.hosts[at].alive
}
