package stream

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// On a full node, consumers and pending entries count towards their group and not towards a connection, because they outlive it.

// headroomBatch is how many entries a delivery adds between two checks. Other event loops use the same reserve meanwhile.
const headroomBatch = 1024

// pendingHeadroom returns how many of the wanted entries may become pending for a consumer that has own of them already.
func pendingHeadroom(c *command.Ctx, g *value.StreamGroup, own int, wanted int64) int64 {
	size := g.PendingEntryBytes()
	fit := c.Headroom(int64(g.Pending())*size, wanted*size) / size
	if fit == wanted {
		return fit
	}
	// Each consumer also has an equal part of the group's share, so one that never acknowledges does not block the others.
	size *= int64(max(1, len(g.Consumers())))
	return max(fit, c.Headroom(int64(own)*size, wanted*size)/size)
}

// mayAddConsumer reports whether the consumer exists or may be created.
func mayAddConsumer(c *command.Ctx, g *value.StreamGroup, name []byte) bool {
	if _, found := g.Find(name); found {
		return true
	}
	size := g.ConsumerBytes(name)
	return c.Headroom(int64(len(g.Consumers()))*size, size) == size
}

// mayOrderPending reports whether the group has, or may build, the index that XNACK and XREADGROUP CLAIM need.
func mayOrderPending(c *command.Ctx, g *value.StreamGroup) bool {
	size := g.RedeliveryGrowth()
	return size == 0 || c.Headroom(0, size) == size
}

// mayForce reports whether the entries among ids that are not pending may become so.
func mayForce(c *command.Ctx, s *value.StreamLog, g *value.StreamGroup, ids []value.StreamID) bool {
	size := g.PendingEntryBytes()
	fit := c.Headroom(int64(g.Pending())*size, int64(len(ids))*size) / size
	if fit == int64(len(ids)) {
		return true
	}
	for _, id := range ids {
		if _, pending := g.Get(id); !pending && s.Has(id) {
			fit--
		}
	}
	return fit >= 0
}

// mayJoin reports whether XREADGROUP may prepare all of its groups for the consumer. REQUIRES: r.ids has found the groups.
func (r *readCall) mayJoin(c *command.Ctx, ids []after) bool {
	for _, a := range ids {
		if !mayAddConsumer(c, a.group, r.consumer) || r.claims && a.fresh && !mayOrderPending(c, a.group) {
			return false
		}
	}
	return true
}
