package dispatch

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/calls"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// This file connects a worker to the script token. A script takes the token before its stripes, and releases it after them.

// tokenState is a worker's use of the script token. Owned by the worker's goroutine.
type tokenState struct {
	held     scripts.Mode // by the running request, or 0
	blocking bool         // between beginBlocking and endBlocking
	waiting  bool         // one of places has failed or queued set
	places   [3]tokenPlace
}

// tokenPlace is the worker's place in the queue for one mode.
type tokenPlace struct {
	waiter *scripts.Waiter
	failed bool // a request has yielded in this round
	queued bool // passToken has put it in the queue
}

func newTokenState(w *worker) (s tokenState) {
	wake := func() {
		if l := w.wakeLoop.Load(); l != nil {
			l.Post(func() {})
		}
	}
	for i, mode := range [...]scripts.Mode{scripts.Exclusive, scripts.Shared, scripts.Blocking} {
		s.places[i].waiter = &scripts.Waiter{Mode: mode, Wake: wake}
	}
	return s
}

func (s *tokenState) place(mode scripts.Mode) *tokenPlace {
	i := 0
	for s.places[i].waiter.Mode != mode {
		i++
	}
	return &s.places[i]
}

// planScript decides how a script or an EXEC holds the token, or returns 0 if it needs none. The flags that it returns have WholeDB
// only if the request must begin with all stripes.
func (w *worker) planScript(c *client, flags command.Flags, gates Gate) (scripts.Mode, command.Flags) {
	standalone, exec := w.d.router == nil, flags&command.Queued != 0
	if flags&command.RunsScript == 0 {
		if standalone && len(w.d.workers) > 1 && slices.ContainsFunc(c.sess.Queue(), isAdmin) {
			return scripts.Exclusive, flags // ExcludeScripts cannot wait for a script that may want the stripes of EXEC
		}
		return 0, flags
	}
	w.d.scripts.NoteScript()
	mode, anyKey := scripts.Shared, standalone || w.mayUseAnyKey(c)
	if flags&command.WholeDB != 0 || anyKey && (exec || calls.Writes(flags)) {
		mode = scripts.Exclusive
	}
	switch {
	case c.policy.replays:
		mode, flags = scripts.Shared, flags|command.WholeDB
	case anyKey && gates&GateMoving != 0:
		mode, flags = scripts.Exclusive, flags|command.WholeDB
	case anyKey && !exec && (standalone || len(w.slots) > 0):
		flags &^= command.WholeDB
	}
	if len(w.slots) == 0 && standalone {
		w.slots = append(w.slots, slot.Slot(slot.Count-1-w.index)) // any one stripe makes Fence wait for the script
	}
	w.scripts.SetLocks(mode, flags&command.WholeDB != 0)
	return mode, flags
}

func isAdmin(q session.Queued) bool { return q.Cmd.(*command.Command).Flags&command.Admin != 0 }

// takeToken takes the token for the running request. If it returns false, the caller must call lockFailed.
func (w *worker) takeToken(mode scripts.Mode) bool {
	if w.client.policy.replays {
		w.d.scripts.Token.Force()
		mode = scripts.Shared
	} else if !w.awaitToken(mode) {
		return false
	}
	w.token.held = mode
	return true
}

// releaseToken undoes takeToken.
func (w *worker) releaseToken() {
	if w.token.held == scripts.Exclusive {
		w.d.scripts.SetExposed(false)
	}
	w.d.scripts.Token.Release(w.token.held)
	w.token.held = 0
}

func (w *worker) tryToken(mode scripts.Mode) bool {
	return w.d.scripts.Token.Take(w.token.place(mode).waiter)
}

// awaitToken takes the token, or prepares lockFailed and returns false.
func (w *worker) awaitToken(mode scripts.Mode) bool {
	switch {
	case w.tryToken(mode):
		return true
	case w.mustAnswerBusy():
		return false
	case w.mayYield():
		w.token.place(mode).failed, w.token.waiting, w.retry = true, true, retryWhenWoken
		return false
	}
	return w.pollToken(mode, w.mustAnswerBusy)
}

// pollToken takes the token for a caller that cannot yield. It returns false once giveUp does.
func (w *worker) pollToken(mode scripts.Mode, giveUp func() bool) bool {
	if w.tryToken(mode) {
		return true
	}
	t, waiter := &w.d.scripts.Token, w.token.place(mode).waiter
	defer func() { t.Leave(waiter, w.d.clock()) }()
	for wait := calls.MinBackoff; !giveUp(); wait = min(2*wait, calls.MaxBackoff) {
		t.Join(waiter, w.d.clock())
		time.Sleep(wait) // only a loop in its poller can be woken
		if t.Take(waiter) {
			return true
		}
	}
	return false
}

// passToken ends a round. The loop stays in the queue while its requests yield, and the next waiter is woken.
func (w *worker) passToken() {
	t := &w.d.scripts.Token
	if !w.token.waiting {
		if t.Queued() {
			t.Pass(w.d.clock())
		}
		return
	}
	w.wakeLoop.Store(w.loop)
	w.token.waiting = false
	for i := range w.token.places {
		switch p := &w.token.places[i]; {
		case p.failed:
			p.failed, p.queued, w.token.waiting = false, true, true
			t.Join(p.waiter, w.d.clock())
		case p.queued:
			p.queued = false
			t.Leave(p.waiter, w.d.clock())
		}
	}
}

// beginBlocking reports whether no script runs. Then none starts until endBlocking, so the loop may block on stripes.
func (w *worker) beginBlocking() bool {
	w.token.blocking = w.token.blocking || w.tryToken(scripts.Blocking)
	return w.token.blocking
}

func (w *worker) endBlocking() {
	if w.token.blocking {
		w.token.blocking = false
		w.d.scripts.Token.Release(scripts.Blocking)
	}
}

// ExcludeScripts lets the handler of c, and what it gives to AfterUnlock, wait for all stripes on the event loop. It waits for the
// running scripts to end, and keeps new ones from starting until the request has finished. It returns BUSY if a script has exceeded
// busy-reply-threshold. REQUIRES: the node is not in cluster mode, and the command has the Admin flag.
func ExcludeScripts(c *command.Ctx) resp.Error {
	w, ok := c.Host.(*worker)
	if !ok || w.token.held != 0 || w.token.blocking {
		return ""
	}
	if w.token.blocking = w.pollToken(scripts.Blocking, w.mustAnswerBusy); !w.token.blocking {
		return w.d.scripts.BusyError()
	}
	return ""
}
