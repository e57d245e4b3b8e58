package importer

import (
	"context"
	"errors"
	"fmt"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
)

// blessingReader reads the flag of BLESS from a source shard, because DUMP omits it. The shard's follower owns it.
type blessingReader struct {
	known   bool  // the source has BLESS GET
	allowed bool  // it has answered that command
	refusal error // it has refused that command, so the keys that were read since lack the flag
}

// probe finds out once whether the source answers BLESS GET, because a refusal would fail the transaction that reads a key.
func (b *blessingReader) probe(ctx context.Context, source *session.Remote, key replay.Key) error {
	if !b.known || b.allowed || b.refusal != nil {
		return nil
	}
	replies, err := source.ExchangeIn(ctx, key.DB, session.ReplyTimeout, []string{"BLESS", "GET", key.Name})
	if err != nil {
		return err
	}
	switch failure := replies[0].Err(); {
	case failure == nil, errors.Is(failure, resp.ErrNoSuchKey):
		b.allowed = true
	case session.ErrorCode(failure) == resp.NoPerm, session.Unsupported(failure):
		b.refusal = failure
	default:
		return fmt.Errorf("BLESS GET: %w", failure)
	}
	return nil
}

// appendReads adds a read of the flag for each key, or none if the source does not allow it.
func (b *blessingReader) appendReads(commands [][]string, keys ...replay.Key) [][]string {
	if !b.allowed {
		return commands
	}
	for _, key := range keys {
		commands = append(commands, []string{"BLESS", "GET", key.Name})
	}
	return commands
}

// setBlessing applies the reply for the i-th key of appendReads to rec, which is nil for a missing key.
func setBlessing(rec *rdb.Record, replies []resp.Value, i int) {
	if rec != nil && i < len(replies) {
		rec.Blessed = len(replies[i].Elems) > 0
	}
}
