//go:build integration

package cluster

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// takeByForce reassigns a slot whose owner has keys in it. The taker finds the owner unreachable, because its client port is full.
func takeByForce(owner, taker *proc.Node, s int) {
	held := dial(owner) // the pool reuses one connection
	defer func() { _ = held.Close() }()
	ctx := owner.T.Context()
	require.NoError(owner.T, held.ConfigSet(ctx, "maxclients", "1").Err())
	taker.Must("CLUSTER", "SETSLOT", s, "NODE", taker.ID)
	require.NoError(owner.T, held.ConfigSet(ctx, "maxclients", "1000").Err())
}

// TestKeysOfALostSlotGo: when a slot goes to another shard with keys still in it, the old owner
// and its replica delete them, so that they cannot come back stale with the slot.
func TestKeysOfALostSlotGo(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", "5000", "--cluster-databases", "3")
	g.formOurs(1)
	old, next := g.Nodes[0], g.Nodes[1]
	key := ownedKey(t, old)
	for i := range 200 {
		require.Equal(t, "OK", old.DoIn(1+i%2, "SET", "{"+key+"}"+strconv.Itoa(i), i))
	}
	other := ""
	for i := 0; other == ""; i++ {
		if k := "other:" + strconv.Itoa(i); slot.OfString(k) != slot.OfString(key) && old.Do("SET", k, "stays") == "OK" {
			other = k
		}
	}
	takeByForce(old, next, int(slot.OfString(key)))
	for _, n := range []*proc.Node{old, g.ReplicaOf(old)} {
		n.Await("only the key of the slot that stayed", func() bool { return n.Do("DBSIZE") == "1" && n.Info("db1")+n.Info("db2") == "" })
	}
	require.Equal(t, "stays", old.Do("GET", other))
	require.Equal(t, "(nil)", next.DoIn(2, "GET", "{"+key+"}1"))
}

func TestLostSlotIsSweptAfterAWritePause(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--notify-keyspace-events", "Eg")
	client := dial(m.source)
	defer func() { _ = client.Close() }()
	deletions := client.Subscribe(t.Context(), "__keyevent@0__:del")
	_, err := deletions.Receive(t.Context())
	require.NoError(t, err)

	m.source.Must("CLIENT", "PAUSE", 1500, "WRITE")
	takeByForce(m.source, m.target, 0)
	m.source.Await("has deleted the keys", func() bool { return m.source.Do("DBSIZE") == "0" })
	var deleted []string
	for range 3 {
		event, err := deletions.ReceiveTimeout(t.Context(), proc.Patience)
		require.NoError(t, err)
		deleted = append(deleted, event.(*redis.Message).Payload)
	}
	require.ElementsMatch(t, []string{inSlot0("moved"), inSlot0("deleted"), inSlot0("changed")}, deleted)
	m.source.Await("logs the deletion", func() bool { return strings.Contains(m.source.Out.String(), "Deleted 3 keys in slots") })
}
