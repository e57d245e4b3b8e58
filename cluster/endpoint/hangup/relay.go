// Package hangup passes the disconnection of a blocked client on to the node that holds its command. It has its own goroutine, because
// the client's event loop may be running a slow command, and the owner would meanwhile give a job to the link. It knows only file
// descriptors, and has no effect on other systems than Linux.
package hangup

import (
	"sync"
	"syscall"
)

// Relay watches the sockets of clients. The zero value is ready, and any goroutine may use it.
type Relay struct {
	mu      sync.Mutex   // guards the rest, and the Ties
	watcher *watcher     // nil before the first Watch
	ties    map[int]*Tie // by the client's descriptor
	closed  bool
}

// Tie connects a client to the link on which it is blocked.
type Tie struct {
	client, link int
	left         func() bool
	cut          bool
}

// Watch prepares a client's socket for Tie, until that socket is closed. It reports false if that is not possible now.
func (r *Relay) Watch(client int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || client < 0 {
		return false
	}
	if r.watcher == nil {
		r.watcher, r.ties = startWatcher(r.HungUp), map[int]*Tie{}
	}
	return r.watcher != nil && r.watcher.add(client)
}

// Tie shuts down the sending side of link when client disconnects. left must confirm that, because a descriptor can be reused.
// REQUIRES: Watch has succeeded, and link stays open until Untie.
func (r *Relay) Tie(client, link int, left func() bool) *Tie {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := &Tie{client: client, link: link, left: left}
	r.ties[client] = t
	return t
}

// Untie ends t, and reports whether its link has been shut down.
func (r *Relay) Untie(t *Tie) (cut bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ties[t.client] == t {
		delete(r.ties, t.client)
	}
	return t.cut
}

// HungUp cuts the link of a client that has left. The watcher reports a disconnection only once, so call it for one that may have
// preceded Tie.
func (r *Relay) HungUp(client int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.ties[client]; t != nil && t.left() {
		t.cutLink()
	}
}

// Cut cuts the link of t, unless t has ended or is nil. Call it when closing the client, because the watcher ignores a closed socket.
func (r *Relay) Cut(t *Tie) {
	if t == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ties[t.client] == t {
		t.cutLink()
	}
}

func (t *Tie) cutLink() {
	t.cut = true
	_ = syscall.Shutdown(t.link, syscall.SHUT_WR) // it fails only if the link has ended already
}

// Close stops the goroutine.
func (r *Relay) Close() {
	r.mu.Lock()
	w := r.watcher
	r.watcher, r.closed = nil, true
	r.mu.Unlock()
	if w != nil {
		w.close()
	}
}
