// Package watch drives a sentinel.Machine: it owns its connections to servers and other Sentinels, its clock, its scripts and the
// SENTINEL commands. cluster/node puts its Commands into the table of Sentinel mode, and gives it a file, a log and subscribers.
// It must not know who is down or who leads: that is the machine's.
//
// # Concurrency
//
// The machine is guarded by one mutex. Whoever tells it something, the ticker, a connection or a client's event loop, performs what it
// answers before he lets go, so that effects happen in order: the file is written and synced before a vote leaves. Connections only
// queue what is to be sent, and names are looked up elsewhere; what an event loop can wait for here is the file.
package watch

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/sentinel"
	"github.com/sextantdb/sextant/resp"
)

// Options are what a Watcher needs. All fields are required unless said otherwise.
type Options struct {
	// Statements are the "sentinel …" lines of the configuration file.
	Statements []sentinel.Statement
	// Seed and ID are random: see sentinel.Config.
	Seed uint64
	ID   string
	// Port is where others reach this Sentinel, Password what it is asked for.
	Port     int
	Password string
	// Now is the machine's clock.
	Now func() sentinel.Millis
	// Save writes the statements into the configuration file, durably, in place of those that are there.
	Save func([]sentinel.Statement) error
	// Publish gives a message to subscribers, Log writes a line. Neither may wait.
	Publish func(channel, message string)
	Log     func(sentinel.Level, string)
	// LogLevel returns and changes the directive loglevel: it is false for a word that is none.
	LogLevel    func() string
	SetLogLevel func(level string) bool
	// TLS returns what servers and Sentinels are connected with, nil: nothing. It may be nil.
	TLS func() *tls.Config
	// LocalAddr is the source address of connections, or empty.
	LocalAddr string
	// Exit ends the process at once.
	Exit func(code int)
}

// Watcher is one running Sentinel.
type Watcher struct {
	// Immutable after New.
	o        Options
	resolver resolver
	quit     chan struct{}
	running  sync.WaitGroup

	mu      sync.Mutex
	m       *sentinel.Machine         // guarded by mu, like all here
	wires   map[sentinel.ConnID]*wire // those that the machine knows
	scripts map[int]*os.Process       // those that run, by their ids
	wake    sentinel.Millis
	over    bool
}

// New reads the statements. It watches nothing before Start.
func New(o Options) (*Watcher, *sentinel.StatementError) {
	return newWatcher(o, net.DefaultResolver.LookupNetIP)
}

func newWatcher(o Options, lookupIP lookupFunc) (*Watcher, *sentinel.StatementError) {
	w := &Watcher{o: o, quit: make(chan struct{}), wires: map[sentinel.ConnID]*wire{}, scripts: map[int]*os.Process{}}
	if w.o.TLS == nil {
		w.o.TLS = func() *tls.Config { return nil }
	}
	w.resolver.lookupIP = lookupIP
	cfg := sentinel.Config{
		Seed: o.Seed, ID: o.ID, Port: o.Port, Password: o.Password, Resolve: w.resolver.lookup, Executable: executable,
		Resolving: w.resolver.pending,
	}
	var err *sentinel.StatementError
	w.m, err = sentinel.New(cfg, o.Statements, o.Now())
	return w, err
}

// Start begins to watch. It always returns nil: as in Redis, a failure to save the file is only logged.
func (w *Watcher) Start() error {
	_ = w.do(func(*sentinel.Machine, sentinel.Millis) {})
	w.running.Add(1)
	go w.tick()
	return nil
}

// Stop ends all connections and waits for what is running, scripts excepted.
func (w *Watcher) Stop() {
	w.mu.Lock()
	if w.over {
		w.mu.Unlock()
		return
	}
	w.over = true
	for _, x := range w.wires {
		x.close()
	}
	w.mu.Unlock()
	close(w.quit)
	w.running.Wait()
}

func (w *Watcher) tick() {
	defer w.running.Done()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-w.quit:
			return
		case <-timer.C:
		}
		_ = w.do((*sentinel.Machine).Tick) // a file that cannot be written was logged
		w.mu.Lock()
		pause := w.wake - w.o.Now()
		w.mu.Unlock()
		timer.Reset(time.Duration(max(pause, 1)) * time.Millisecond)
	}
}

// do tells the machine something and performs what it answers. The error is about the file, and has been logged.
func (w *Watcher) do(f func(*sentinel.Machine, sentinel.Millis)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.over {
		return errors.New("Sentinel is shutting down")
	}
	f(w.m, w.o.Now())
	return w.performLocked(w.m.Take())
}

// look reads what the machine knows.
func (w *Watcher) look(f func(*sentinel.Machine, sentinel.Millis)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(w.m, w.o.Now())
}

func (w *Watcher) performLocked(out sentinel.Effects) (err error) {
	if out.Save {
		if err = w.o.Save(w.m.Statements()); err != nil {
			w.o.Log(sentinel.Warning, fmt.Sprintf("WARNING: Sentinel was not able to save the new configuration on disk!!!: %v", err))
		} else {
			w.o.Log(sentinel.Notice, "Sentinel new configuration saved on disk")
		}
	}
	for _, x := range out.Wires {
		switch conn := w.wires[x.Conn]; {
		case x.Addr != "":
			w.wires[x.Conn] = w.dial(x.Conn, x.Addr)
		case conn == nil: // it has ended, and the machine does not know yet
		case x.Argv != nil:
			conn.send(x.Argv)
		default:
			delete(w.wires, x.Conn)
			conn.close()
		}
	}
	for _, e := range out.Events {
		if e.Channel == "" {
			w.o.Log(e.Level, e.Text)
			continue
		}
		w.o.Log(e.Level, e.Channel+" "+e.Text)
		if e.Level > sentinel.Debug {
			w.o.Publish(e.Channel, e.Text)
		}
	}
	for _, s := range out.Scripts {
		w.startScriptLocked(s)
	}
	for _, id := range out.Kill {
		if p := w.scripts[id]; p != nil {
			_ = p.Kill() // it may have ended
		}
	}
	if out.Crash {
		w.o.Log(sentinel.Warning, "Sentinel CRASH because of SENTINEL simulate-failure")
		w.o.Exit(99)
	}
	w.wake = out.Wake
	return err
}

// lost tells the machine that a connection has ended.
func (w *Watcher) lost(x *wire, why error) {
	_ = w.do(func(m *sentinel.Machine, now sentinel.Millis) {
		if w.wires[x.id] == x {
			delete(w.wires, x.id)
			m.Lost(now, x.id, why.Error())
		}
	})
}

func (w *Watcher) received(x *wire, v resp.Value) {
	_ = w.do(func(m *sentinel.Machine, now sentinel.Millis) { m.Received(now, x.id, v) })
}
