package repl

import (
	"sync"

	"github.com/sextantdb/sextant/resp"
)

// handover is the state of the FAILOVER command, by which a standalone primary swaps roles with a replica, the target.
// The Engine pauses writes, waits for the target and becomes its replica. The replication link ends the FAILOVER when
// the target answers.
type handover struct {
	*env
	ended chan struct{} // capacity 1: a FAILOVER has ended

	mu sync.Mutex
	// Guarded by mu.
	failover failover
	turn     uint64 // counts FAILOVER commands, so that a delayed step can tell whether its own is still running
	revert   bool   // a FAILOVER was aborted after this node became a replica, so it must be promoted again
}

func newHandover(shared *env) *handover { return &handover{env: shared, ended: make(chan struct{}, 1)} }

func (h *handover) current() (f failover, turn uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failover, h.turn
}

func (h *handover) running() bool {
	f, _ := h.current()
	return f.state != noFailover
}

// inProgress reports whether the node follows the target, and must tell it to take over.
func (h *handover) inProgress() bool {
	f, _ := h.current()
	return f.state == failoverInProgress
}

func (h *handover) begin(f failover, replicas []standing) (turn uint64, err resp.Error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch err = f.refuse(replicas); {
	case h.failover.state != noFailover:
		return 0, resp.ErrFailoverRuns
	case h.replica.Load():
		return 0, resp.ErrFailoverOnReplica
	case err != "":
		return 0, err
	case f.host != "":
		h.emit(EvRole, "FAILOVER requested to %s:%d.", f.host, f.port)
	default:
		h.emit(EvRole, "FAILOVER requested to any replica.")
	}
	h.failover = f
	h.turn++
	return h.turn, ""
}

func (h *handover) writesHeld(turn uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failover.held = h.turn == turn && h.failover.state == failoverWaits
}

// proceed chooses the target. It reports false if that FAILOVER no longer waits.
func (h *handover) proceed(turn uint64, host string, port int, forced bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.turn != turn || h.failover.state != failoverWaits:
		return false
	case forced:
		h.emit(EvRole, "FAILOVER to %s:%d time out exceeded, failing over.", host, port)
	default:
		h.emit(EvRole, "Failover target %s:%d is synced, failing over.", host, port)
	}
	h.failover.state, h.failover.host, h.failover.port = failoverInProgress, host, port
	return true
}

// abort ends the FAILOVER without effect, and reports false if none is running. It does not wait for the role to change back.
func (h *handover) abort(why string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch f := h.failover; {
	case f.state == noFailover:
		return false
	case f.host != "":
		h.emit(EvRole, "FAILOVER to %s:%d aborted: %s", f.host, f.port, why)
	default:
		h.emit(EvRole, "FAILOVER to any replica aborted: %s", why)
	}
	h.revert = h.revert || h.failover.state == failoverInProgress
	h.endLocked()
	return true
}

// succeed ends the FAILOVER, because its target has become the primary.
func (h *handover) succeed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.endLocked()
}

func (h *handover) endLocked() {
	h.failover = failover{}
	select {
	case h.ended <- struct{}{}:
	default:
	}
}

func (h *handover) takeRevert() (revert bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	revert, h.revert = h.revert, false
	return revert
}
