package dispatch

import "github.com/sextantdb/sextant/resp"

// policy says which rules of the request path apply to a caller. It is fixed when the client is created.
type policy struct {
	checked   bool // gates, ACLs, memory limits and holds apply to its commands
	routed    bool // the router must accept its keys; never set outside cluster mode
	journaled bool // the request path journals the effects of its commands
	mayWait   bool // it has a connection, which an event loop can suspend and resume

	// mayPark lets handlers call Park, which times out at once without mayWait. Without mayPark, they behave as inside MULTI.
	mayPark bool
	// gatedScripts applies the gates to each call of a script.
	gatedScripts bool
	// replays marks commands that have already run elsewhere and must have the same result here. They block until they have their
	// stripes, and cannot be killed.
	replays bool
	// seesExpired treats expired keys as present, as the primary or the AOF's writer did.
	seesExpired bool
	// anyFormat exempts it from the cluster's feature level, because its data is in the shard already.
	anyFormat bool
	// preparesInline runs a command.Preparation on the caller's goroutine, with the stripes released.
	preparesInline bool
}

var (
	connectionPolicy = policy{checked: true, routed: true, journaled: true, gatedScripts: true, mayPark: true, mayWait: true}
	localPolicy      = policy{checked: true, routed: true, journaled: true, gatedScripts: true, mayPark: true}
	debuggerPolicy   = policy{checked: true, routed: true, journaled: true, gatedScripts: true}
	// A cross-shard transaction passes the gates before it is decided, and must not be refused afterwards.
	executorPolicy = policy{checked: true, routed: true, journaled: true}
	primaryPolicy  = policy{replays: true, seesExpired: true, anyFormat: true, preparesInline: true}
	loaderPolicy   = policy{replays: true, seesExpired: true, anyFormat: true}
	// A Replayer journals the original bytes of each command itself.
	replayerPolicy = policy{replays: true, seesExpired: true}
)

// newClient returns a client that w serves. The caller must initialize its session.
func (w *worker) newClient(p policy, out *resp.Writer) *client {
	p.routed = p.routed && w.d.router != nil
	return &client{policy: p, d: w.d, w: w, out: out}
}

// newInternalClient returns a client without a connection, and with a worker of its own.
func (d *Dispatcher) newInternalClient(p policy, out *resp.Writer) *client {
	w := d.newBackgroundWorker()
	w.client = w.newClient(p, out)
	return w.client
}
