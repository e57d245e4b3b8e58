package node

import (
	"errors"
	"reflect"
	"regexp"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/node/internal/remedy"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store/persist"
)

// Packages emit typed events; here they become log lines.

func (f *front) serverEvent(e server.Event) {
	switch e := e.(type) {
	case server.ConnAccepted:
		f.log.Detail("Accepted {client_addr}", zap.String("client_addr", e.Addr))
	case server.ConnRejected:
		f.log.Detail("Rejected {client_addr}: {reason}", zap.String("client_addr", e.Addr), zap.String("reason", string(e.Reason)))
	case server.ConnClosed:
		if errors.Is(e.Why, dispatch.ErrCrossProtocol) {
			f.warnCrossProtocol(e.Addr)
		}
		f.log.Detail("Client closed connection id={client_id} addr={client_addr}: {error}",
			zap.Uint64("client_id", e.ID), zap.String("client_addr", e.Addr), zap.Error(e.Why))
	case server.LimitHit:
		f.log.Warn("Client id={client_id} addr={client_addr} class={class} closed: {error} ({bytes}, limit {limit_bytes})",
			zap.Uint64("client_id", e.ID), zap.String("client_addr", e.Addr), zap.Stringer("class", e.Class), zap.Error(e.Why), zap.Int64("bytes", e.Bytes), zap.Int64("limit_bytes", e.Limit))
	case server.ProtocolFailed:
		query := e.Query
		if f.cfg.Now().HideUserDataFromLog {
			query = []byte("*redacted*")
		}
		f.log.Detail("Protocol error ({error}) from client id={client_id} addr={client_addr}. Query buffer during protocol error: \"{query}\"",
			zap.String("error", string(e.Err)), zap.Uint64("client_id", e.ID), zap.String("client_addr", e.Addr), zap.ByteString("query", query))
	case server.AcceptFailed:
		f.log.Warn("Error accepting a client connection on {listener}: {error}", zap.String("listener", e.Listener), zap.Error(e.Err))
	case server.HandshakeFailed:
		f.log.Warn("Error accepting a client connection: {error} (addr={client_addr} laddr={listener})",
			zap.Error(e.Err), zap.String("client_addr", e.Addr), zap.String("listener", e.Listener))
	case server.BindFailed:
		f.log.Warn("Could not bind {addr}: {error}; continuing without it", zap.String("addr", e.Addr), zap.Error(e.Err))
	}
}

// warnCrossProtocol tells of an attack, at most once a minute.
func (f *front) warnCrossProtocol(addr string) {
	now := nowMs()
	if last := f.attackTold.Load(); now-last < 60_000 || !f.attackTold.CompareAndSwap(last, now) {
		return
	}
	f.log.Warn("Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to this server. "+
		"This is likely due to an attacker attempting to use Cross Protocol Scripting to compromise your data. Connection from {client_addr} aborted.",
		zap.String("client_addr", addr))
}

func (n *node) persistEvent(e persist.Event) {
	level := [...]zapcore.Level{persist.Debug: logging.Debug, persist.Notice: logging.Notice, persist.Warning: logging.Warning}[e.Level()]
	n.log.Emit(level, e.String(), persistFields(e)...)
	err := datadir.WriteError(e)
	if advice := remedy.For(err, n.cfg.Now().Dir); advice != "" {
		n.log.Warning("%s", advice)
	}
	if datadir.IsFull(err) {
		n.goes(func() { n.files.ReleaseKeptIfFull(err) }) // the caller may be an event loop, and deleting large files is slow
	}
}

var wordStart = regexp.MustCompile(`\B[A-Z][a-z]`)

// persistFields derives the event's name from its type and the log fields from its exported fields.
func persistFields(e persist.Event) []zap.Field {
	lower := func(name, separator string) string {
		return strings.ToLower(wordStart.ReplaceAllString(name, separator+"$0"))
	}
	v := reflect.ValueOf(e)
	fields := logging.EventFields("persistence", lower(v.Type().Name(), "-"))
	for _, f := range reflect.VisibleFields(v.Type()) {
		if f.Anonymous || !f.IsExported() || f.Name == "PID" || f.Name == "Text" {
			continue
		}
		key := lower(f.Name, "_")
		if f.Type == reflect.TypeFor[error]() {
			key = "error"
		}
		fields = append(fields, zap.Any(key, v.FieldByIndex(f.Index).Interface()))
	}
	return fields
}

func (n *node) replEvent(e repl.Event) {
	level := logging.Notice
	if e.Warning {
		level = logging.Warning
	}
	n.log.Emit(level, e.Text, logging.EventFields("replication", e.Kind.String())...)
	n.mode.Poke()
	if e.Kind == repl.EvLinkUp {
		n.pacing.refusedLoad.Store(false)
	}
	if e.Kind == repl.EvReplicaOnline || e.Kind == repl.EvReplicaLost || e.Kind == repl.EvLinkUp {
		n.refreshGates() // min-replicas-to-write and replica-serve-stale-data
	}
	if v := n.cfg.Now(); e.Kind == repl.EvApplyError && v.ReplicaReadOnly && v.PropagationErrorBehavior != config.PropagationIgnore {
		n.log.Flush()
		panic("This replica panicked sending an error to its master: " + e.Text) // it was asked for: the data differs
	}
}
