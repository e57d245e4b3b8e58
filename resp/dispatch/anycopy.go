package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// This file lets a replica serve the reads of the endpoint's reader port. A read that it cannot serve is routed like any other, and
// so is redirected to the primary.

func (d *Dispatcher) copyReport() string {
	if d.endpoint.Report == nil {
		return "PONG"
	}
	return d.endpoint.Report()
}

// copyServes reports whether this node serves slots as a replica for the running request of c. Under their stripes, a true result
// holds until they are unlocked.
func (w *worker) copyServes(c *client, flags command.Flags, slots ...slot.Slot) bool {
	d := w.d
	if !c.hook().AnyCopy() || d.endpoint.ServedSlots == nil || flags&command.Write != 0 {
		return false
	}
	served := d.endpoint.ServedSlots()
	if served == nil || slices.ContainsFunc(slots, func(s slot.Slot) bool { return !served.Has(s) || d.store.Hidden(s) }) {
		return false
	}
	usesAnyKey := flags&(command.RunsScript|command.WholeDB) != 0 && d.singleShard()
	return !usesAnyKey || served.Len() == slot.Count
}

// permissionFor returns the command whose permission a forwarded call needs. An entry node sends a reader's script in its read-only form,
// after it has checked the form that the client sent. The permission for the ordinary form is therefore enough here.
func (w *worker) permissionFor(c *client, u *acl.User, cmd *command.Command, argv [][]byte) *command.Command {
	const readOnlyScript = command.RunsScript | command.ReadOnly
	if cmd.Flags&readOnlyScript != readOnlyScript || !c.hook().IsLink() && c.policy != executorPolicy {
		return cmd
	}
	if why, _ := cmd.PermissionIn(w.d.selection(c.sess.DB()), u, argv, &w.refs); why != acl.DeniedCommand {
		return cmd
	}
	for _, other := range w.d.table.Commands() {
		if other.Dist.Script == cmd.Dist.Script && other.Flags&command.ReadOnly == 0 {
			return other
		}
	}
	return cmd
}
