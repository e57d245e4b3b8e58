package transfer

import (
	"context"

	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/resp/command"
)

// Archive is the node's archive feed, whose readers must order the journals of both shards at a handoff.
type Archive interface {
	// Mark returns the end of the journal, or nil if the cluster has no archive.
	Mark() []byte
	// RecordHandoff journals the other end's mark. At the target it returns the mark to reply with, or nil. A stripe is held.
	RecordHandoff(exporting bool, peerMark []byte) (reply []byte, _ error)
	// AwaitDrained waits while the shard has no slots left, but the archive still needs its journal.
	AwaitDrained(context.Context)
}

// recordHandoff performs protocol.RecordHandoff. generation is that of the store when the copy began.
func (e *Engine) recordHandoff(ctx context.Context, j *job, generation uint64, peerMark []byte) (reply []byte, err error) {
	err = write(ctx, e.disp.NewUnits(), 0, new(oneSlot(0)), func(*command.Ctx) (err error) {
		if e.Store.Generation() != generation {
			return protocol.ErrFlushed
		}
		reply, err = e.Archive.RecordHandoff(j.exporting, peerMark)
		return err
	})
	return reply, err
}
