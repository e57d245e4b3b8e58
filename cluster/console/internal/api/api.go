// Package api serves the JSON routes behind the console's page.
//
// It reads and writes data as an ordinary client: it connects to the members of the cluster and authenticates as
// the console's user, so each node enforces its own ACL. A request never supplies an address.
package api

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/console/internal/live"
	"github.com/sextantdb/sextant/cluster/console/internal/timeline"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
)

// Settings are the parts of a node's configuration that the console follows.
type Settings struct {
	Network, Addr string      // the node's own client endpoint
	SelfTLS       bool        // Addr speaks TLS
	PreferTLS     bool        // use the TLS port of members that have both
	TLS           *tls.Config // for outgoing connections
	SourceAddr    string      // bind-source-addr
	CertRequired  bool        // every TCP client of the node needs a certificate
	Hosts         []string    // host names accepted besides localhost
	MinCopies     int         // in-sync copies that a primary needs to accept writes
	Sentinel      bool        // the node holds no data
	Writes        bool        // http-console-writes
}

// Backend connects the console to its node. With the zero value, it shows only the topology.
type Backend struct {
	Settings func() Settings
	Users    *acl.List
	Health   func() *health.Report // the node's own
	// Describe looks up a call in the command table. It enables the command line.
	Describe func(argv [][]byte) (Command, error)
	// Permission says why the ACL refuses a call in a database, or acl.Allowed. Without it, the page offers no change.
	Permission func(user *acl.User, db int, argv [][]byte) acl.Reason
	Audit      Auditor // nil if the audit log is off
}

const (
	// pollTimeout and queryTimeout bound the wait for nodes in periodic and in interactive requests.
	pollTimeout  = 1500 * time.Millisecond
	queryTimeout = 4 * time.Second
	maxBodyBytes = 1 << 20
)

type server struct {
	Backend
	view     func() *topology.View // nil in standalone mode
	timeline *timeline.Log
	sessions sessions
	limiter  connLimiter
	reports  reportCache
	feeds    live.Feeds
	events   connLimiter // for keyspace events, whose connection to every shard would crowd out the profiler
	own      ownConns
	decoding sync.Mutex // held while a value is decoded
}

// Handler serves /api/.
type Handler struct {
	http.Handler
	feeds *live.Feeds
}

// Close ends the live pages.
func (h Handler) Close() { h.feeds.StopAll() }

// New returns the Handler. view is nil in standalone mode.
func New(b Backend, view func() *topology.View, history *timeline.Log) Handler {
	if b.Settings == nil {
		b.Settings = func() Settings { return Settings{} }
	}
	return (&server{Backend: b, view: view, timeline: history}).handler()
}

func (s *server) handler() Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /api/overview", route(s.overview))
	mux.Handle("POST /api/login", route(s.login))
	mux.Handle("POST /api/logout", route(s.logout))
	mux.Handle("POST /api/stats", query(s.userOrGuest, pollTimeout, s.stats))
	mux.Handle("POST /api/slots", query(s.userOrGuest, queryTimeout, s.slots))
	mux.Handle("POST /api/indexes", query(s.user, queryTimeout, s.indexes))
	mux.Handle("POST /api/slowlog", query(s.user, queryTimeout, s.slowlog))
	mux.Handle("POST /api/clients", query(s.user, queryTimeout, s.clients))
	mux.Handle("POST /api/hotkeys", query(s.user, queryTimeout, s.hotkeys))
	mux.Handle("POST /api/keys", query(s.user, queryTimeout, s.keys))
	mux.Handle("POST /api/value", query(s.user, queryTimeout, s.value))
	mux.Handle("POST /api/history", query(s.userOrGuest, queryTimeout, s.history))
	mux.Handle("POST /api/names", query(s.user, queryTimeout, s.names))
	mux.Handle("POST /api/element", query(s.user, queryTimeout, s.element))
	mux.Handle("POST /api/groups", query(s.user, queryTimeout, s.groups))
	mux.Handle("POST /api/group", query(s.user, queryTimeout, s.group))
	mux.Handle("POST /api/locate", query(s.user, queryTimeout, s.locate))
	mux.Handle("POST /api/rights", query(s.user, queryTimeout, s.rights))
	mux.Handle("POST /api/edit", write(s, s.edit))
	mux.Handle("POST /api/editgroup", write(s, s.editGroup))
	mux.Handle("POST /api/command", route(s.command))
	mux.Handle("POST /api/json", query(s.user, queryTimeout, s.jsonChildren))
	mux.Handle("POST /api/decode", query(s.user, queryTimeout, s.decode))
	mux.Handle("POST /api/index", query(s.user, queryTimeout, s.index))
	mux.Handle("POST /api/search", query(s.user, queryTimeout, s.search))
	mux.Handle("POST /api/purge", write(s, s.purge))
	mux.Handle("POST /api/channels", query(s.user, queryTimeout, s.channels))
	mux.Handle("POST /api/publish", write(s, s.publish))
	mux.Handle("POST /api/subscribe", startFeed(s, 0, s.planSubscription))
	mux.Handle("POST /api/profile", startFeed(s, profileTime, s.planProfile))
	mux.Handle("POST /api/feed", query(s.user, queryTimeout, s.readFeed))
	return Handler{feeds: &s.feeds, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The topology is public under any host name, as it is at /cluster.
		if err := checkOrigin(r, s.Settings().Hosts); err != nil && r.URL.Path != "/api/overview" {
			writeError(w, err)
			return
		}
		mux.ServeHTTP(w, r)
	})}
}

// none is an empty request or reply.
type none struct{}

// route adapts a function to JSON requests and replies. Arguments are in the body, which keeps key
// names out of proxy logs.
func route[In, Out any](handle func(*http.Request, In) (Out, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var in In
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBodyBytes)).Decode(&in); err != nil {
			writeError(w, statusError{http.StatusBadRequest, "The request is not valid JSON of the expected form, or exceeds 1 MiB."})
		} else if out, err := handle(r, in); err != nil {
			writeError(w, err)
		} else {
			writeJSON(w, http.StatusOK, out)
		}
	}
}

// query is a route that runs commands as a user.
func query[In, Out any](identify func(*http.Request) (credentials, error), timeout time.Duration,
	handle func(context.Context, credentials, In) (Out, error)) http.HandlerFunc {
	return route(func(r *http.Request, in In) (out Out, err error) {
		user, err := identify(r)
		if err != nil {
			return out, err
		}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		return handle(ctx, user, in)
	})
}

// statusError is a message for the user with its HTTP status.
type statusError struct {
	status  int
	message string
}

func (e statusError) Error() string { return e.message }

// errorCode returns the first word of an error reply, or "" for any other error.
func errorCode(err error) string {
	if reply, ok := errors.AsType[resp.Error](err); ok {
		return reply.Code()
	}
	return ""
}

func writeError(w http.ResponseWriter, err error) {
	status := http.StatusBadGateway
	if e, ok := errors.AsType[statusError](err); ok {
		status = e.status
	} else if errorCode(err) == "NOPERM" {
		status = http.StatusForbidden
	}
	writeJSON(w, status, map[string]string{"error": err.Error()})
}

func writeJSON[T any](w http.ResponseWriter, status int, body T) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may have gone
}
