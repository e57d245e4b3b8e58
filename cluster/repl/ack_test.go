package repl

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard/progress"
)

type syncedStorage struct {
	*testStorage
	offset int64
}

func (s *syncedStorage) Fsynced() (int64, bool) { return s.offset, true }

func TestFsyncIsAcknowledgedAtOnceOnlyIfRequested(t *testing.T) {
	var disk syncedStorage
	n := nodeWith(t, func(n *testNode, d *Deps) { disk.testStorage, d.Storage = &n.storage, &disk })
	defer n.l.Close()
	l := newLink(n.e.asReplica, "127.0.0.1", n.port)
	l.update((*progress.Link).Stream)
	acknowledges := func(event func(), synced int64) bool {
		disk.offset = synced
		event()
		select {
		case <-l.ackSoon:
			l.appendAck(nil)
			return true
		default:
			return false
		}
	}
	require.False(t, acknowledges(l.ackSync, 10), "no client waits")
	require.True(t, acknowledges(l.ackProgress, 10), "the next tick reports it")
	require.False(t, acknowledges(l.ackProgress, 10))

	end := n.e.Stream.AppendRaw(make([]byte, 30), nil, 0)
	require.True(t, acknowledges(l.answerGetack, 10))
	require.True(t, acknowledges(l.ackSync, end-1))
	require.True(t, acknowledges(l.ackSync, end), "the first fsync did not cover the request")
	require.False(t, acknowledges(l.ackSync, end+1))
}

func TestParseAck(t *testing.T) {
	for text, want := range map[string]ack{
		"5":                    {applied: 5, synced: -1},
		"5 fack 3 RECEIVED 9":  {applied: 5, synced: 3, received: 9},
		"5 PROMISED 8":         {applied: 5, synced: -1, promised: 8},
		"5 LATER x DIVERGED 1": {applied: 5, synced: -1, diverged: true},
	} {
		got, ok := parseAck(bytes.Fields([]byte("REPLCONF ACK " + text)))
		require.True(t, ok, text)
		require.Equal(t, want, got, text)
	}
	_, ok := parseAck(bytes.Fields([]byte("REPLCONF ACK 5 FACK x")))
	require.False(t, ok)
}

func TestDurableStrictReplicaAcknowledgesOnlySyncedWrites(t *testing.T) {
	disk := syncedStorage{offset: 10}
	n := nodeWith(t, func(n *testNode, d *Deps) {
		disk.testStorage, d.Storage, d.Strict = &n.storage, &disk, &Strict{Durable: func() bool { return true }}
	})
	defer n.l.Close()
	require.EqualValues(t, 30, n.e.Stream.AppendRaw(make([]byte, 30), nil, 0))
	require.Contains(t, string(newLink(n.e.asReplica, "", 0).appendAck(nil)), "\nACK\r\n$2\r\n10\r\n")
}
