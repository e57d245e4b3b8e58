package stream

import (
	"math"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// Memory estimates in bytes. Pending entries count towards their consumer and not towards a connection, because a client
// may acknowledge them on another connection.
const (
	pendingBytes  = 60
	consumerBytes = 256
)

// pendingHeadroom returns how many of the wanted entries may become pending for a consumer.
func pendingHeadroom(c *command.Ctx, consumer *value.StreamConsumer, wanted int64) int64 {
	return c.Headroom(int64(consumer.Pending())*pendingBytes, wanted*pendingBytes) / pendingBytes
}

// hasHeadroom reports whether XREADGROUP may add its consumer and at least one pending entry to each of its groups.
// REQUIRES: r.ids has found the groups.
func (r *readCall) hasHeadroom(c *command.Ctx, ids []after) bool {
	newConsumer := consumerBytes + int64(len(r.consumer))
	if c.Headroom(math.MaxInt64, newConsumer) == newConsumer {
		return true // the node itself has room
	}
	for i, a := range ids {
		s, _, _ := open(c, c.Argv[r.keys+i])
		g := s.Group(r.group)
		if o, found := g.Find(r.consumer); !found {
			if c.Headroom(int64(len(g.Consumers()))*newConsumer, newConsumer) < newConsumer {
				return false
			}
		} else if a.fresh && !r.noAck && pendingHeadroom(c, g.Consumer(o), 1) == 0 {
			return false
		}
	}
	return true
}
