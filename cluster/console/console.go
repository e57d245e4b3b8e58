// Package console is a node's HTTP server: metrics, health checks and the web console. It must not know the store; it reads
// data as a client, with the permissions of the user who logged in.
//
//	/            the web console, whose files are in web/
//	/api/        the routes behind it; see internal/api
//	/cluster     the cluster as this node sees it, in JSON; its fields are those of Picture
//	/metrics     most numeric INFO fields, and commands, errors and replicas by name
//	/livez       200 while commands can be executed at all, else 503 and why
//	/readyz      200 while this node is of use to clients, else 503 and why
//
// # Concurrency
//
// Requests run on goroutines of net/http, at most maxRequests at once for /api/ and as many for the other routes, so that
// requests that wait for a hung node cannot block health checks.
package console

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"github.com/sextantdb/sextant/cluster/console/internal/api"
	"github.com/sextantdb/sextant/cluster/console/internal/timeline"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/server"
)

// Sources is where the console has it all from. Any goroutine may call its functions.
type Sources struct {
	// Metrics is the text for Prometheus.
	Metrics func() []byte
	// Value is one field of INFO.
	Value func(name string) (string, bool)
	// View is the cluster; nil for a node that is in none.
	View func() *topology.View
	// Live and Ready say why the node is not, "" when it is.
	Live, Ready func() string
	// Backend enables logins, statistics and the key browser.
	Backend Backend
	// TLS, if not nil, makes the server speak HTTPS.
	TLS *tls.Config
}

type (
	// Backend connects the console to its node's configuration and users.
	Backend = api.Backend
	// Settings are the parts of that configuration which the console follows.
	Settings = api.Settings
	// Command describes a call for the command line.
	Command = api.Command
)

// IsClientName reports whether a client's name is that of a console's connection.
func IsClientName(name string) bool { return api.IsClientName(name) }

// Console is a running HTTP server.
type Console struct {
	http    http.Server
	from    Sources
	history timeline.Log
	api     api.Handler
}

const (
	maxRequests = 16 // more are told to come back
	// patience is for how long a client may take to ask, or to take its answer.
	patience = 10 * time.Second
)

// Start listens on addr and serves until Close. fail is told if it ends by itself.
func Start(addr string, from Sources, fail func(error)) (*Console, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("listening for HTTP: %w", err)
	}
	l = server.SkipProxyHeaders(l) // some load balancers send a header with each health check
	if from.TLS != nil {
		l = tls.NewListener(l, from.TLS)
	}
	c := &Console{from: from}
	if from.View != nil {
		c.Observe(nil, 0) // the timeline's baseline
	}
	mux := http.NewServeMux()
	serveAssets(mux)
	mux.HandleFunc("GET /cluster", c.cluster)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(from.Metrics()) // the client may have gone
	})
	mux.HandleFunc("GET /livez", health(from.Live))
	mux.HandleFunc("GET /readyz", health(from.Ready))
	root := http.NewServeMux()
	root.Handle("/", limit(mux))
	c.api = api.New(from.Backend, from.View, &c.history)
	root.Handle("/api/", limit(c.api))
	c.http = http.Server{
		Handler: root, ReadHeaderTimeout: patience, ReadTimeout: patience, WriteTimeout: patience, IdleTimeout: time.Minute,
		MaxHeaderBytes: 16 << 10, ConnState: new(connLimit).track, ErrorLog: log.New(errorLog{}, "", 0),
	}
	go func() {
		if err := c.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			fail(err)
		}
	}()
	return c, nil
}

// errorLog passes on the messages of net/http, except failed TLS handshakes, which any port probe causes.
type errorLog struct{}

func (errorLog) Write(line []byte) (int, error) {
	if !bytes.Contains(line, []byte("TLS handshake error")) {
		log.Print(string(line))
	}
	return len(line), nil
}

// Close ends all requests.
func (c *Console) Close() {
	defer c.api.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if c.http.Shutdown(ctx) != nil {
		_ = c.http.Close()
	}
}

// Observe adds the current view, and the events that led to it, to the timeline. REQUIRES: Sources.View is set.
func (c *Console) Observe(events []core.Event, nodeTimeout time.Duration) {
	c.history.Observe(time.Now(), c.from.View(), events, nodeTimeout)
}

func limit(next http.Handler) http.Handler {
	busy := make(chan struct{}, maxRequests) // one token a request
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case busy <- struct{}{}:
			defer func() { <-busy }()
		default:
			http.Error(w, "too many requests at once", http.StatusServiceUnavailable)
			return
		}
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; "+
			"base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	})
}

func health(why func() string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if reason := why(); reason != "" {
			http.Error(w, reason, http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "ok\n")
	}
}

func (c *Console) cluster(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(c.picture())
}
