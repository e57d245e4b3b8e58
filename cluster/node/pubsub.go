package node

import (
	"strconv"

	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/pubsub"
	"github.com/sextantdb/sextant/resp/dispatch"
)

// pubsubDeps is what the pub/sub family needs.
func (n *node) pubsubDeps(p clustermode.Parts) pubsub.Deps {
	return pubsub.Deps{
		Channels:   func() *channel.Registry { return n.channels },
		Subscriber: func(c *command.Ctx) *channel.Subscriber { return n.disp.Subscriber(c) },
		Origin:     dispatch.Origin,
		Others:     p.Others, EndpointOthers: p.EndpointOthers,
	}
}

// events publishes keyspace events; see clustermode.KeyspaceFanout.
type events struct {
	cfg      *config.Config
	channels *channel.Registry
	remote   *clustermode.KeyspaceFanout // nil outside cluster mode
}

// Wants implements dispatch.Broadcaster: without a channel, no event is published.
func (e *events) Wants() command.EventClass {
	classes := e.cfg.Now().NotifyKeyspaceEvents
	if classes&(command.EventKeyspace|command.EventKeyevent|command.EventSubkeys) == 0 || e.channels.Clients() == 0 && !e.remote.MayHaveSubscribers() {
		return 0
	}
	return classes
}

// Keyspace implements dispatch.Broadcaster.
func (e *events) Keyspace(from any, _ command.EventClass, event string, db int, key []byte) {
	classes := e.cfg.Now().NotifyKeyspaceEvents
	var room [128]byte
	if classes&command.EventKeyspace != 0 {
		b := append(room[:0], "__keyspace@"...)
		b = strconv.AppendInt(b, int64(db), 10)
		b = append(b, "__:"...)
		e.publish(from, key, append(b, key...), []byte(event))
	}
	if classes&command.EventKeyevent != 0 {
		b := append(room[:0], "__keyevent@"...)
		b = strconv.AppendInt(b, int64(db), 10)
		b = append(b, "__:"...)
		e.publish(from, key, append(b, event...), key)
	}
}

// publish sends one event about key. Replicas, and the other side of a migration, repeat the events of the key's primary, so endpoint
// clients do not get theirs.
func (e *events) publish(from any, key, name, payload []byte) {
	if !e.remote.MayHaveSubscribers() || !e.remote.ServesKey(key) {
		e.channels.PublishTo(channel.NodeClients, from, name, payload)
		return
	}
	e.channels.Publish(from, name, payload)
	e.remote.Forward(name, payload)
}

// Congested implements dispatch.Broadcaster.
func (e *events) Congested() func(ready func()) { return e.remote.TakeBackpressure() }
