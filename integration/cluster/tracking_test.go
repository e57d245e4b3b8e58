//go:build integration

package cluster

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// cache is a client that tracks keys on one node.
type cache struct {
	t                *testing.T
	reader, listener *client.Client
}

// newCache reads a key of slot 0 that exists and one that does not.
func newCache(t *testing.T, p *proc.Node, options ...string) *cache {
	dial := func() *client.Client {
		c, err := client.Dial(t.Context(), p.Addr(), client.Options{IOTimeout: proc.Patience})
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	c := &cache{t, dial(), dial()}
	id := c.do(c.listener, "CLIENT", "ID").Int
	c.do(c.listener, "SUBSCRIBE", "__redis__:invalidate")
	c.do(c.reader, append([]string{"CLIENT", "TRACKING", "ON", "REDIRECT", strconv.FormatInt(id, 10)}, options...)...)
	c.do(c.reader, "READONLY")
	c.do(c.reader, "MGET", inSlot0("moved"), inSlot0("absent"))
	c.do(c.reader, "GET", "{b}stays")
	return c
}

func (c *cache) do(conn *client.Client, argv ...string) resp.Value {
	reply, err := conn.DoContext(c.t.Context(), argv...)
	require.NoError(c.t, err)
	require.NoError(c.t, reply.Err())
	return reply
}

// next returns the keys of the next invalidation; none means all.
func (c *cache) next() (keys []string) {
	message, err := c.listener.Receive()
	require.NoError(c.t, err)
	for _, key := range message.Elems[2].Elems {
		keys = append(keys, key.Text())
	}
	return keys
}

func TestLostSlotInvalidatesTrackedKeys(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1)
	replica := m.ReplicaOf(m.source)
	// Each way ends with the slot back on the source, and deletes no key before the invalidation.
	for _, way := range []struct {
		name         string
		lose, regain func()
	}{
		{"opened for a key-by-key move", m.open, func() {
			require.Equal(t, "OK", m.target.Do("CLUSTER", "SETSLOT", 0, "STABLE"))
			require.Equal(t, "OK", m.source.Do("CLUSTER", "SETSLOT", 0, "STABLE"))
		}},
		{"unassigned", func() { require.Equal(t, "OK", m.source.Do("CLUSTER", "DELSLOTS", 0)) },
			func() { m.source.AwaitReply("OK", "CLUSTER", "ADDSLOTS", 0) }},
		{"moved atomically during a save", func() {
			m.source.Must("CONFIG", "SET", "rdb-key-save-delay", 100_000_000)
			require.Contains(t, m.source.Do("BGSAVE"), "started")
			m.export(0)
		}, func() { require.Equal(t, "0", m.source.Info("slot_migration_trimmed_keys")) }},
	} {
		m.source.AwaitReply("OK", "SET", inSlot0("moved"), way.name)
		replica.Await("has the write", func() bool { return readFromReplica(replica, inSlot0("moved")) == way.name })
		byKey := []*cache{newCache(t, m.source), newCache(t, replica)}
		byPrefix := []*cache{newCache(t, m.source, "BCAST"), newCache(t, replica, "BCAST", "PREFIX", inSlot0(""))}
		way.lose()
		for _, c := range byKey {
			require.ElementsMatch(t, []string{inSlot0("moved"), inSlot0("absent")}, slices.Concat(c.next(), c.next()), way.name)
		}
		for _, c := range byPrefix {
			require.Empty(t, c.next(), way.name)
		}
		way.regain()
	}
}
