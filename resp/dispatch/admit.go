package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/session"
)

// Gate is a state of the node that keeps some commands out. SetAdmission sets those that
// depend on the role; while all are open admission costs one atomic load.
type Gate = gate.Set

const (
	// GateLoading: the data set is being loaded; only entries with Loading run.
	GateLoading = gate.Loading
	// GateStale: this replica lost its primary and replica-serve-stale-data is no; only entries
	// with Stale run.
	GateStale = gate.Stale
	// GateReadOnly: a replica with replica-read-only; Write is refused.
	GateReadOnly = gate.ReadOnly
	// GateDisk: persistence fails; Write is refused, and Health. See Admission.Misconf.
	GateDisk = gate.Disk
	// GateReplicas: fewer good replicas than min-replicas-to-write; Write is refused.
	GateReplicas = gate.Replicas
	// GateMemory: a maxmemory is set; see SetMemory.
	GateMemory = gate.Memory
	// GateProtected: protected mode is on: connections from elsewhere are turned away while the
	// default user needs no password.
	GateProtected = gate.Protected
	// GatePause: CLIENT PAUSE or a manual failover is in force; see Pause.
	GatePause = gate.Pause
	// GateBusy: a script runs over its time; only entries with AllowBusy run.
	GateBusy = gate.Busy
	// GateAside: a full sync is being loaded beside the data; entries with NoAsyncLoading do not run.
	GateAside = gate.BackgroundLoad
	// GateRedirect: a standalone replica, which sends clients that can go there to its primary.
	GateRedirect = gate.Redirect
	// GateMoving: keys are being handed to another node, and writes to them wait; see HoldKeys.
	GateMoving = gate.Moving
	// GateFresh: a load has just begun, and what it concerns waits.
	GateFresh = gate.Fresh
	// GateImport: import-mode is on, so eviction is suspended; see SetImportMode and importView.
	GateImport = gate.Import
	// GatePromoting: this replica has been elected, so writes wait instead of being refused.
	GatePromoting = gate.Promoting
)

// sentAway reports whether a client that can be redirected is to take this call to the primary.
func (w *worker) sentAway(c *client, cmd *command.Command, flags command.Flags) bool {
	s := &c.sess
	if !s.Any(session.Redirect) {
		return false
	}
	reads := flags&command.ReadOnly != 0
	if cmd.Flags&command.Queued != 0 {
		for _, q := range s.Queue() {
			reads = reads || q.Cmd.(*command.Command).Flags&command.ReadOnly != 0
		}
	}
	return flags&command.Write != 0 || reads && !s.Any(session.ReadOnly)
}

// refusal is the whole list of reasons to refuse a call before it runs, in Redis' order.
func (w *worker) refusal(c *client, cmd *command.Command, argv [][]byte, flags command.Flags, g Gate) resp.Error {
	d, s := w.d, &c.sess
	if !c.policy.checked {
		return ""
	}
	u := s.User()
	if u == nil {
		if err := d.refuseAnonymous(s, cmd); err != "" {
			return err
		}
	}
	if u == nil && flags&command.NoAuth == 0 {
		if c.hook().IsLink() {
			return forwarding.ErrUnknownUser
		}
		// Whoever came when a password was needed may go on when none is needed any more.
		def := d.acl.Default()
		if u = def.User(); !u.Open() {
			c.audit.reportCertificateBefore(cmd)
			return resp.ErrNoAuth
		}
		s.SetAccount(def)
	}
	if flags&command.NoMulti != 0 && s.Any(session.Multi) {
		return resp.ErrNotInMulti
	}
	if u != nil && !u.MayAll() {
		if err := w.permit(c, u, cmd, argv); err != "" {
			return err
		}
	}
	if err := d.endpoint.refuseDatabase(s.DB(), cmd, argv); err != "" {
		return err
	}
	if s.Any(session.Subscribed | session.Monitor | session.Replica) {
		switch {
		case s.Any(session.Subscribed) && s.Proto() == resp.RESP2 && flags&command.WhileSubscribed == 0:
			return resp.ErrSubscribedContext(cmd.LowerName())
		case s.Any(session.Monitor|session.Replica) && flags&(command.Write|command.MayReplicate|command.ReadOnly) != 0:
			return resp.ErrReplicaKeyspace
		}
	}
	if g&^(GateProtected|GatePause|GateMoving|gate.ViewBits|gate.RoleVersionBits) == 0 {
		return ""
	}
	if err := refuseLevel(s, cmd, g.Level()); err != "" {
		return err
	}
	if cmd.Group == command.Connection && c.hook().ForClient() {
		return "" // the state of this node's data does not concern an endpoint client
	}
	if g&GateRedirect != 0 && w.sentAway(c, cmd, flags) {
		return d.gates.Redirection()
	}
	if g&gate.Standby != 0 && flags&command.Write != 0 {
		return resp.ErrStandby
	}
	if g&GateMemory != 0 && g&(GatePause|GateBusy) == 0 {
		if w.room = housekeeping.Fits; !s.ImportOverdraft || !d.limits.WithinOverdraft(s) {
			w.room = w.evictor.MakeRoom()
		}
		if c.conn != nil {
			c.conn.TakePushes() // that keys were evicted comes before the reply
		}
		if w.room == housekeeping.Full && flags&command.DenyOOM != 0 {
			return resp.ErrOOM
		}
	}
	if g&GateDisk != 0 && flags&command.Health != 0 {
		return d.gates.Misconf()
	}
	if flags&command.Write != 0 {
		if err := d.gates.RefuseWrite(g); err != "" {
			return err
		}
	}
	if g&GateStale != 0 && flags&command.Stale == 0 {
		return resp.ErrMasterDown
	}
	ends := g&GateBusy != 0 && flags&command.AllowBusy != 0 // a script that a load would wait for
	if g&GateLoading != 0 && flags&command.Loading == 0 && !ends {
		return resp.ErrLoading
	}
	if g&GateAside != 0 && flags&command.NoAsyncLoading != 0 {
		return resp.ErrLoading
	}
	// After a dropped script, replicas and the archiver must still be able to fetch the journal.
	if g&GateBusy != 0 && flags&command.AllowBusy == 0 && (!d.scripts.Partial() || usesData(cmd, flags)) {
		return d.scripts.BusyError()
	}
	return ""
}

// usesData reports whether a call can read or change keys or functions, add to the journal, or make this node serve its shard.
func usesData(cmd *command.Command, flags command.Flags) bool {
	return cmd.HasKeys() || cmd.Group == command.Scripting || cmd.FullName() == "CLUSTER|FAILOVER" ||
		flags&(command.ReadOnly|command.Write|command.MayReplicate|command.WholeDB|command.Queued) != 0
}
