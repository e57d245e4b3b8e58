package endpoint

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/hangup"
	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

// Settings may change while the node runs.
type Settings struct {
	// Parallel lets the requests of a pipeline run on different shards at the same time.
	Parallel bool
	// ParallelUsers are the users for whom Parallel counts as set.
	ParallelUsers []string
	// RetryFor is how long a request is retried before it fails.
	RetryFor time.Duration
	// NodeTimeout is how long a node must be silent before its links are given up.
	NodeTimeout time.Duration
	// Strict makes a shortage of replicas a reason to retry.
	Strict bool
	// Split runs MGET, MSET and their like on each shard independently.
	Split bool
	// MaxBytes bounds the requests and the replies of a scatter.
	MaxBytes int64
}

// Transport is a connection to another node's client port, before the TLS handshake and the login.
type Transport struct {
	Conn  net.Conn
	TLS   *tls.Config // nil for plain text
	Login peers.Credentials
	// RetryLogin says that the next connection will have other credentials, so a refusal of these is not final.
	RetryLogin bool
	// Superseded is set if Login is a password that stands in for a ticket which the node has not answered. It reports whether the
	// node answers by now, and may take a second.
	Superseded func(context.Context, *topology.Node) bool
}

// Deps is what the endpoint needs from the node. All fields are required.
type Deps struct {
	View     func() *topology.View
	Settings func() Settings
	Groups   func() *slot.Groups
	// Mono returns the time on the clock of topology.Node.HeardMs.
	Mono    func() time.Duration
	Connect func(context.Context, *topology.Node) (Transport, error)
	// LinkFailed reports the first of a series of failures to open a link.
	LinkFailed func(node *topology.Node, err error)
	// OpenFailed reports every such failure to another node, with the time that the attempt took. It must not block.
	OpenFailed func(id bus.NodeID, took time.Duration)
	// Absent reports whether commands over all nodes do without a node that is not marked as failed yet.
	Absent func(bus.NodeID) bool
	// Silence returns the fields of liveness.Member that come from the cluster bus. Ping makes them current soon.
	Silence func(bus.NodeID) (_ time.Duration, disconnected bool)
	Ping    func(bus.NodeID)
	// AwaitDelivery calls ready when the messages that this node has published have reached the other nodes.
	AwaitDelivery func(ready func())
	// FetchCounts calls ready on another goroutine, when this node has the subscriber counts for the messages that it may publish.
	FetchCounts func(ready func())
	// Script returns the text of a script in this node's own cache.
	Script func(digest []byte) (body string, cached bool)
	// CopyingScripts reports whether this node has just started, and may still get scripts from other members. ScriptsCopied follows.
	CopyingScripts func() bool
	// NodeUser returns masteruser.
	NodeUser  func() string
	Databases int
	Ports     Ports
	Data      Data
}

// Stats are the counters of an entry node.
type Stats struct {
	Clients   stat.Level
	Readers   stat.Level // of Clients, those on the reader port
	Links     stat.Level
	Forwarded stat.Counter // requests sent over a link, retries included
	Retried   stat.Counter
	TimedOut  stat.Counter // requests that failed after Settings.RetryFor
	InDoubt   stat.Counter // clients closed because the outcome of a write was unknown
	Dropped   stat.Counter // departed clients whose requests were dropped during an outage
	OrderWait stat.Counter // in microseconds; see conn.awaitOrder
	MultiSlot stat.Counter // units with keys in several slots, sent to the only shard

	DroppedSubscribers stat.Counter // see DropSubscribers
	ReadConflicts      stat.Counter // scatters whose replies were discarded
}

// Endpoint is the entry side of one node.
type Endpoint struct {
	Stats Stats

	// Immutable after Start.
	deps       Deps
	table      *command.Table
	disp       *dispatch.Dispatcher
	loops      []*loop
	plans      []plan // by command id
	readPlans  []plan // the same for the reader port
	handlers   map[Strategy]Handler
	crossSlot  Handler
	intercepts []func(*Unit) Handler
	takeReport func(from bus.NodeID, report []byte) error // see HandleScriptReports

	scripts   scriptCache
	announcer announcer
	hangups   hangup.Relay
	audience  audience
	monitor   monitor

	membership membership
	vacancies  atomic.Pointer[liveness.Vacancies] // nil if there are none; written only by SetView

	serving  atomic.Int64 // clients that have not been abandoned
	refusing atomic.Bool  // the second phase of Drain has begun

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup // handlers and dials; added to only on a loop
}

// New returns an endpoint, to which handlers can be added until Start.
func New(deps Deps) *Endpoint {
	e := &Endpoint{deps: deps, handlers: map[Strategy]Handler{}}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	e.scripts.local = deps.Script
	e.announcer.wake = make(chan struct{}, 1)
	e.addBuiltins()
	return e
}

// Attach connects the endpoint to the node's dispatcher and event loops.
func (e *Endpoint) Attach(d *dispatch.Dispatcher, srv *server.Server) {
	e.disp, e.table = d, d.Table()
	for _, l := range srv.Loops() {
		e.loops = append(e.loops, newLoop(e, l))
	}
}

// Start puts the handlers into effect. It must be called after Attach and before the loops run.
func (e *Endpoint) Start() {
	e.plans, e.readPlans = make([]plan, e.table.Len()), make([]plan, e.table.Len())
	for _, cmd := range e.table.All() {
		e.plans[cmd.ID()], e.readPlans[cmd.ID()] = e.planFor(cmd), e.readerPlanFor(cmd)
	}
}

// Open implements dispatch.Endpoint.Open.
func (e *Endpoint) Open(entry *dispatch.Entry) forwarding.Forwarder {
	return e.loops[entry.Conn().Loop().Index()].open(entry)
}

// ViewChanged makes the endpoint react to a new topology at once. Any goroutine.
func (e *Endpoint) ViewChanged() {
	for _, l := range e.loops {
		l.events.Post(l.viewChanged)
	}
}

// Close cancels the handlers and waits for them. The loops must have stopped.
func (e *Endpoint) Close() {
	e.cancel()
	e.running.Wait()
	e.hangups.Close()
}
