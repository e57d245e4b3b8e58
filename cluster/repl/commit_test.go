package repl

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
)

// awaitedStorage records the journal's offset at the last StreamAwaited.
type awaitedStorage struct {
	*testStorage
	offset  func() int64
	awaited int64
}

func (s *awaitedStorage) StreamAwaited() { s.awaited = s.offset() }

// idleApplier accepts every command and changes nothing.
type idleApplier struct{ Applier }

func (idleApplier) Apply([][]byte, func()) error                    { return nil }
func (idleApplier) Ahead([][][]byte)                                {}
func (idleApplier) ApplyParallel([]byte, func([][]byte, error)) int { return 0 }
func (idleApplier) Lasting() bool                                   { return true }

func TestRequestsAndRecordsEndTheDelayOfTheAOF(t *testing.T) {
	var disk awaitedStorage
	n := nodeWith(t, func(n *testNode, d *Deps) { disk.testStorage, d.Storage = &n.storage, &disk })
	defer n.l.Close()
	disk.offset = n.e.Stream.Offset
	l := newLink(n.e.asReplica, "127.0.0.1", n.port)
	n.e.deps.Apply = idleApplier{}
	var p resp.Parser
	var stream []byte
	var kept, next int
	awaits := func(command []byte) bool {
		var err error
		stream = append(stream, command...)
		kept, next, _, err = l.apply(&p, stream, kept, next)
		require.NoError(t, err)
		return disk.awaited == int64(len(stream))
	}
	set := resp.AppendCommandStrings(nil, "SET", "k", "v")
	record := resp.AppendCommand(nil, rdb.MigrationCommand([]byte("record"))...)
	require.False(t, awaits(set))
	require.False(t, awaits(pingBytes))
	require.True(t, awaits(getackBytes))
	require.True(t, awaits(record))
	require.False(t, awaits(set))

	require.False(t, awaits(resp.AppendCommandStrings(nil, "MULTI")))
	require.False(t, awaits(record))
	require.True(t, awaits(resp.AppendCommandStrings(nil, "EXEC")), "the record is appended with its transaction")
	require.False(t, awaits(set))

	n.e.commits.SetFsync(true)
	require.True(t, awaits(set), "WAITAOF is likely to follow")
	l.lastIO.Add(eagerMs)
	require.False(t, awaits(set))
	require.True(t, awaits(getackBytes))
	require.True(t, awaits(set))
}
