package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

// Replayer runs commands from another shard's journal on a primary. Like an Applier it ignores routing and expiry times, but the
// commands also enter this node's journal. They cause no keyspace events or statistics. One goroutine owns it.
type Replayer struct {
	*Units
	client *client
	out    resp.Writer
}

// NewReplayer returns a Replayer.
func (d *Dispatcher) NewReplayer() *Replayer {
	r := new(Replayer)
	r.client = d.newInternalClient(replayerPolicy, &r.out)
	r.Units = &Units{r.client.w}
	r.client.sess.Init(0, d.acl.Default(), session.Primary|session.Internal)
	r.out.Proto = 2
	r.w.ctx.Sess, r.w.ctx.Out, r.w.ctx.Nested = &r.client.sess, &r.out, 1
	return r
}

// Replay runs one command; encoded is argv in RESP. REQUIRES: it is called within Run, on the slots of the command's keys.
func (r *Replayer) Replay(cmd *command.Command, argv [][]byte, encoded []byte) error {
	w, ctx := r.w, &r.w.ctx
	if err := cmd.RefuseAt(w.FeatureLevel()); err != "" { // a replica of this node might lose the value
		return err
	}
	db, off := w.txn.DB(), ctx.Effects.Off
	r.client.sess.Select(db)
	r.out.Truncate(0)
	w.txn.SetView(store.ViewStream)
	ctx.Reset(cmd, argv)
	ctx.Effects.Off = true
	cmd.Run(ctx)
	ctx.Effects.Off, ctx.Effects.Apart = off, true
	w.txn.SelectDB(db)
	w.events, w.names = w.events[:0], w.names[:0]
	if ctx.Err != "" {
		return ctx.Err
	}
	ctx.Effects.AppendEncoded(db, encoded)
	return nil
}

// MakeRoom evicts keys as a client's write would, and reports whether the write would be admitted. REQUIRES: not within Run.
func (r *Replayer) MakeRoom(nowMs int64) bool {
	r.w.nowMs = nowMs
	return r.w.evictor.MakeRoom() == housekeeping.Fits
}

// Refusal returns the error that clients get for writes because of a failing disk or too few replicas, or nil.
func (r *Replayer) Refusal() error {
	gates := &r.w.d.gates
	if err := gates.RefuseWrite(gates.Closed() & (GateDisk | GateReplicas)); err != "" {
		return err
	}
	return nil
}
