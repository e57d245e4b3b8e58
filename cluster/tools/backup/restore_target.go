package backup

import (
	"context"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/redo"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// logTarget is the redo.Target of a restore.
type logTarget struct {
	*writer.Writer
	groups *slot.Groups
}

func (t logTarget) Queue(ctx context.Context, at slot.Slot, db int, argv []string) error {
	return t.Write(ctx, at, writer.Command{DB: db, Argv: argv})
}

func (t logTarget) Derive(ctx context.Context, at slot.Slot, db int, build func() ([][]string, error)) error {
	commands, err := build()
	for _, argv := range commands {
		if err == nil {
			err = t.Queue(ctx, at, db, argv)
		}
	}
	return err
}

func (t logTarget) Broadcast(ctx context.Context, argv []string) error {
	for _, p := range t.Primaries {
		if !p.Slots.Empty() {
			p.Add(writer.Command{Argv: argv})
		}
	}
	return t.Flush(ctx)
}

func (t logTarget) Read(ctx context.Context, at slot.Slot, db int, q redo.Query) ([]resp.Value, error) {
	replies, err := t.Writer.Read(ctx, at, db, q.Commands()...)
	if err != nil {
		return nil, err
	}
	return replies[len(q.Before):][:len(q.Reads)], nil
}

func (t logTarget) Ask(ctx context.Context, commands ...[]string) ([]resp.Value, error) {
	if err := t.Primaries[0].Wait(); err != nil {
		return nil, err
	}
	return t.Primaries[0].Remote.Exchange(ctx, session.ReplyTimeout, commands...)
}

// flush deletes the keys of one shard of the source. It scans the primaries that also have other keys.
func (t logTarget) flush(ctx context.Context, f *archive.Flush) error {
	flushed, sameSlots := f.SlotSet(), t.groups.Equal(f.Groups)
	for _, p := range t.Primaries {
		if p.Slots.Empty() || sameSlots && !p.Slots.Intersects(&flushed) {
			continue
		}
		kept, matches := p.Slots, func(key string) bool { return flushed.Has(f.Groups.OfString(key)) }
		kept.Subtract(&flushed)
		if flushed.Len() == slot.Count || sameSlots && kept.Empty() {
			matches = nil
		}
		if err := p.Delete(ctx, f.DB, matches); err != nil {
			return err
		}
	}
	return nil
}
