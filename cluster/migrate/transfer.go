package migrate

import (
	"context"
	"crypto/rand"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// Cluster is what a Mover needs to move the keys of an open slot safely across failovers.
type Cluster struct {
	Ledger *Ledger
	View   func() *topology.View
	// Commit waits until everything written so far would survive a failover of this shard. It reports false if ctx ends first or
	// if this node does not hold the shard's lease afterwards.
	Commit func(ctx context.Context) bool
	// Denied is told that the target's ACL refused a command that a safeguard needs.
	Denied func(target string, refusal error)
}

// bothStrict reports whether this node and the target acknowledge a write only after their in-sync replicas have it.
func (c *Cluster) bothStrict(target bus.NodeID) bool {
	v := c.View()
	i, known := v.Find(target)
	return v.Strict && known && v.Nodes[i].Strict
}

const (
	errSourceCommit resp.Error = "IOERR the source shard could not replicate the migration state; no key was sent"
	errTargetCommit resp.Error = "IOERR the target shard did not replicate the keys; they remain on the source"
	errFence        resp.Error = "IOERR could not close earlier MIGRATE connections on the target; no key was sent"

	// recountEvery is how long one WAIT may last before the target's replicas are counted again.
	recountEvery = 100 * time.Millisecond
)

// transfer is exchange for an open slot. Items are marked as taken only if the target shard would keep them through a failover.
func (m *Mover) transfer(h *handover) resp.Error {
	cl := m.opt.Cluster
	prefix := "migrate:" + cl.View().Shard.String() + ":"
	name := prefix + rand.Text()
	m.setActive(name, true)
	defer m.setActive(name, false)

	// The connection is named before the lease is checked. If this process stalls after the check, its successor can find the
	// connection and close it.
	c, answer := m.connect(h, name)
	if answer != "" {
		return answer
	}
	stop := context.AfterFunc(m.ctx, func() { _ = c.Close() })
	answer = m.deliver(h, c, prefix)
	stop()
	if answer == "" {
		m.keep(c)
	} else {
		_ = c.Close()
	}
	return answer
}

func (m *Mover) deliver(h *handover, c *conn, prefix string) resp.Error {
	if !m.commit(h) {
		return errSourceCommit
	}
	if h.resends() && !m.fence(h, c, prefix) {
		return errFence
	}
	answer, _, err := h.talk(c, true)
	switch {
	case err != nil:
		answer = ioFailure(answer, err)
	case h.anyTaken() && !m.opt.Cluster.bothStrict(h.mark.Peer) && !m.awaitTarget(h, c):
		answer = errTargetCommit
	default:
		return answer
	}
	h.inDoubt = true
	for i := range h.items {
		h.items[i].taken = false
	}
	return answer
}

func (m *Mover) commit(h *handover) bool {
	ctx, cancel := context.WithTimeout(m.ctx, h.timeout)
	defer cancel()
	return m.opt.Cluster.Commit(ctx)
}

// connect returns an authenticated connection with the given client name. It skips cached connections that the target has closed.
func (m *Mover) connect(h *handover, name string) (*conn, resp.Error) {
	var hello [][]string
	if h.auth {
		hello = append(hello, h.login.Command())
	}
	hello = append(hello, []string{"CLIENT", "SETNAME", name})
	for {
		c, err := m.take(h.addr, h.login, h.timeout)
		if err != nil {
			return nil, dialFailure(err)
		}
		c.SetIOTimeout(h.timeout)
		stop := context.AfterFunc(m.ctx, func() { _ = c.Close() })
		replies, err := c.Pipeline(hello)
		stop()
		if err != nil {
			_ = c.Close()
			if c.used.IsZero() || timedOut(err) {
				return nil, errReading
			}
			continue
		}
		for _, v := range replies {
			if v.Err() != nil && !m.denied(c, v) {
				_ = c.Close()
				return nil, targetFailure(v.Err())
			}
		}
		h.auth = false
		return c, ""
	}
}

// denied reports whether the target does not let this user run a command. MIGRATE has always needed only RESTORE-ASKING, so the
// transfer goes on without the safeguard.
func (m *Mover) denied(c *conn, reply resp.Value) bool {
	err := reply.Err()
	if err == nil || resp.Error(err.Error()).Code() != resp.NoPerm && !strings.HasPrefix(err.Error(), "ERR unknown command") {
		return false
	}
	m.opt.Cluster.Denied(c.addr, err)
	return true
}

func (m *Mover) setActive(name string, on bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if on {
		m.mu.active[name] = true
	} else {
		delete(m.mu.active, name)
	}
}

// fence closes the connections that this shard has abandoned on the target, and waits until they are gone. A RESTORE that is
// still on its way through one of them could otherwise run after the keys have been sent again, and undo later writes.
func (m *Mover) fence(h *handover, c *conn, prefix string) bool {
	for deadline := time.Now().Add(h.timeout); time.Now().Before(deadline); time.Sleep(retryHeld) {
		list, err := c.Do("CLIENT", "LIST")
		if err != nil || list.Err() != nil {
			return m.denied(c, list)
		}
		ids := m.abandoned(list.Text(), prefix)
		if len(ids) == 0 {
			return true
		}
		for _, id := range ids {
			if v, err := c.Do("CLIENT", "KILL", "ID", id); err != nil || v.Err() != nil {
				return m.denied(c, v)
			}
		}
	}
	return false
}

// abandoned returns the ids of the clients in a CLIENT LIST whose names have the prefix and belong to no running transfer.
func (m *Mover) abandoned(list, prefix string) (ids []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for line := range strings.Lines(list) {
		if name := field(line, "name="); strings.HasPrefix(name, prefix) && !m.mu.active[name] {
			ids = append(ids, field(line, "id="))
		}
	}
	return ids
}

// field returns the rest of the first word of text that begins with label.
func field(text, label string) string {
	for word := range strings.FieldsSeq(text) {
		if rest, ok := strings.CutPrefix(word, label); ok {
			return rest
		}
	}
	return ""
}

// awaitTarget waits until the target's replicas have what was sent over c.
func (m *Mover) awaitTarget(h *handover, c *conn) bool {
	c.SetIOTimeout(h.timeout + recountEvery)
	for deadline := time.Now().Add(h.timeout); time.Now().Before(deadline); {
		replicas := ReplicasOf(m.opt.Cluster.View(), h.mark.Peer)
		if replicas.Healthy+replicas.Failed == 0 {
			return true
		}
		state, err := c.Pipeline([][]string{{"CLUSTER", "INFO"}, {"ROLE"}})
		if err != nil {
			return false
		}
		info, role := state[0].Text(), state[1].Elems
		if field(info, "cluster_serving:") == "0" {
			return false
		}
		if members, err := strconv.Atoi(field(info, "in_sync:")); err == nil {
			replicas.Electable = max(members-1, 0)
		}
		if len(role) == 3 {
			for _, link := range role[2].Elems {
				if len(link.Elems) == 3 && link.Elems[2].Text() != "0" {
					replicas.Online++
				}
			}
		}
		needed := int64(replicas.Needed())
		acks, err := c.Do("WAIT", itoa(needed), itoa(recountEvery.Milliseconds()))
		if err != nil || acks.Err() != nil {
			return m.denied(c, acks)
		}
		if acks.Int >= needed {
			return true
		}
	}
	return false
}

// logged reports whether the keys leave a slot that this shard owns, and so are entered in the ledger.
func (h *handover) logged() bool { return h.open && !h.mark.Importing }

func (h *handover) resends() bool {
	for i := range h.items {
		if h.logged() && h.items[i].unconfirmed {
			return true
		}
	}
	return false
}

// conclude deletes the keys that the target has taken and records the outcome in the ledger. REQUIRES: stripes held.
func (m *Mover) conclude(c *command.Ctx, h *handover) {
	h.delete(c)
	var settled, pending [][]byte
	for i := range h.items {
		switch it := &h.items[i]; {
		case !h.logged() && !it.unconfirmed:
		case it.taken, !it.unconfirmed && !h.inDoubt:
			settled = append(settled, it.key)
		default:
			pending = append(pending, it.key)
		}
	}
	if len(settled)+len(pending) > 0 {
		m.opt.Cluster.Ledger.settle(c, settled, pending)
	}
}
