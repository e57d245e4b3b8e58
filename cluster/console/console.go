// Package console tells people and their tools by HTTP how a node and its cluster are: /metrics for
// Prometheus, /livez and /readyz for whoever starts and stops processes, and a page for the eye. It only reads, asks for no
// password, and so listens on the loopback address unless told otherwise. It must not know the store or clients.
//
//	/            the cluster as this node sees it
//	/cluster     the same as JSON; its fields are those of Picture
//	/metrics     most numeric INFO fields, and commands, errors and replicas by name
//	/livez       200 while commands can be executed at all, else 503 and why
//	/readyz      200 while this node is of use to clients, else 503 and why
//
// # Concurrency
//
// Requests run on goroutines of net/http, at most maxRequests at once, and touch nothing but Sources' functions.
package console

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/sextantdb/sextant/cluster/topology"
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
}

// Console is a running HTTP server.
type Console struct {
	http http.Server
	from Sources
	busy chan struct{} // one token a request
}

const (
	maxRequests = 16 // more are told to come back
	// patience is for how long a client may take to ask, or to take its answer.
	patience = 10 * time.Second
)

//go:embed page.html page.css page.js
var page embed.FS

// Start listens on addr and serves until Close. fail is told if it ends by itself.
func Start(addr string, from Sources, fail func(error)) (*Console, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("listening for HTTP: %w", err)
	}
	c := &Console{from: from, busy: make(chan struct{}, maxRequests)}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", c.file("page.html", "text/html; charset=utf-8"))
	mux.HandleFunc("GET /page.css", c.file("page.css", "text/css"))
	mux.HandleFunc("GET /page.js", c.file("page.js", "text/javascript"))
	mux.HandleFunc("GET /cluster", c.cluster)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(from.Metrics()) // the client may have gone
	})
	mux.HandleFunc("GET /livez", health(from.Live))
	mux.HandleFunc("GET /readyz", health(from.Ready))
	c.http = http.Server{
		Handler: c.limit(mux), ReadHeaderTimeout: patience, ReadTimeout: patience, WriteTimeout: patience, IdleTimeout: time.Minute,
		MaxHeaderBytes: 16 << 10, ConnState: new(connLimit).track,
	}
	go func() {
		if err := c.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			fail(err)
		}
	}()
	return c, nil
}

// Close ends all requests.
func (c *Console) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if c.http.Shutdown(ctx) != nil {
		_ = c.http.Close()
	}
}

func (c *Console) limit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case c.busy <- struct{}{}:
			defer func() { <-c.busy }()
		default:
			http.Error(w, "too many requests at once", http.StatusServiceUnavailable)
			return
		}
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	})
}

func (c *Console) file(name, kind string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		b, err := page.ReadFile(name)
		if err != nil {
			panic(err) // it is compiled in
		}
		w.Header().Set("Content-Type", kind)
		_, _ = w.Write(b)
	}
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
