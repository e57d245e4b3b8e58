package admin

import (
	"context"
	"fmt"
	"strconv"

	"github.com/sextantdb/sextant/cluster/admin/internal/replay"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// maxAheadBytes bounds a follower's record of the keys that are ahead of the stream.
const maxAheadBytes = 256 << 20

// apply queues the effects of commands. A source error leaves the offset before the command that met it.
func (f *follower) apply(ctx context.Context, commands []replay.Command) error {
	for _, c := range commands {
		f.queueComparisons()
		effect, err := f.translate(ctx, c.Argv)
		if err == nil && effect.Flush {
			err = f.wipe(ctx, effect.FlushDB)
		}
		if err != nil {
			return err
		}
		for _, step := range effect.Steps {
			if err := f.target.checkDatabase(ctx, step.Key.DB); err != nil {
				return err
			}
			switch s := slot.OfString(step.Key.Name); {
			case !f.source.slots.Has(s):
				if step.Argv == nil || step.Argv[0] != "UNLINK" { // a leftover key may expire
					return slotsMoving(fmt.Sprintf("%s wrote to slot %d, which it did not own", f.status.Addr, s))
				}
			case f.exceptions.Skips(step.Key, c.End):
			case step.Argv == nil:
				f.exceptions.MarkStale(step.Key)
			default:
				f.replay(step)
			}
		}
		if effect.Flush || len(effect.Steps) > 0 {
			f.status.Commands++
		}
		if f.offset = c.End; f.target.full() {
			if err := f.target.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *follower) translate(ctx context.Context, argv []string) (replay.Effect, error) {
	if argv[0] == "SELECT" && len(argv) == 2 {
		db, err := strconv.Atoi(argv[1])
		if err != nil || db < 0 {
			return replay.Effect{}, Errorf("", "%s selected the invalid database %.20q", f.status.Addr, argv[1])
		}
		f.db = db
	}
	effect, err := f.table.Translate(f.db, argv)
	if err != nil {
		return effect, Errorf("", "%s: %v", f.status.Addr, err)
	}
	if !effect.Opaque {
		return effect, nil
	}
	keys, err := f.source.primary.call(ctx, replyTimeout, append([]string{"COMMAND", "GETKEYSANDFLAGS"}, argv...)...)
	if effect.Steps = replay.WrittenKeys(f.db, keys); errorCode(err) == "ERR" || err == nil && len(effect.Steps) == 0 {
		return effect, Errorf("", "%s ran the unsupported command %.100q", f.status.Addr, argv[0])
	}
	return effect, err
}

// replay queues a step. The key becomes stale if it may have expired early, or if the target rejects what the source accepted.
func (f *follower) replay(step replay.Step) {
	probes := f.expiries.Probes(step)
	commands := append(probes, step.Argv)
	// A hash loses its own expiry time if its last field expires between the probe and the step.
	recheck := len(probes) > 0 && step.Argv[0][0] == 'H'
	if recheck {
		commands = append(commands, probes[0])
	}
	f.target.queue(step.Key, func(replies []resp.Value, now int64) error {
		if recheck && replies[0].Int != replies[len(replies)-1].Int {
			f.exceptions.MarkStale(step.Key)
		}
		for i, v := range replies {
			// If the error is about the node and not the command, the copy fails as well.
			if v.Err() != nil || i < len(probes) && replay.Expired(v, now) {
				f.exceptions.MarkStale(step.Key)
			}
		}
		return nil
	}, commands...)
}

func (f *follower) store(key replay.Key, rec *rdb.Record) {
	if rec != nil {
		f.expiries.Note(rec)
	}
	f.target.store(key, rec)
}

// recopy copies all stale keys from the source. REQUIRES: nothing is queued for the target.
func (f *follower) recopy(ctx context.Context) error {
	for keys := f.exceptions.Stale(); len(keys) > 0; {
		n, err := f.source.fetch(ctx, keys, func(key replay.Key, rec *rdb.Record, offset int64) {
			f.store(key, rec)
			f.exceptions.Copied(key, offset)
			f.status.Recopied++
		})
		if err == nil {
			err = f.target.flush(ctx)
		}
		if err != nil {
			return err
		}
		keys = keys[n:]
	}
	if f.exceptions.Advance(f.offset) > maxAheadBytes {
		return Errorf("Import when the source has fewer writes.", "the import is too far behind %s", f.status.Addr)
	}
	return nil
}

// wipe deletes the shard's keys in one database of the target, or in replay.AllDatabases.
func (f *follower) wipe(ctx context.Context, db int) error {
	err := f.target.wipe(ctx, db, &f.source.slots)
	if db == replay.AllDatabases {
		f.exceptions, f.expiries = replay.Exceptions{}, replay.Expiries{}
	} else {
		f.exceptions.Forget(db)
	}
	return err
}

// distrustReads discards what was read ahead of the stream, because the next primary may lack those writes.
func (f *follower) distrustReads() {
	f.exceptions.Rewind(f.offset)
	if f.verification != nil {
		f.verification = nil
		f.verifyRequested.Store(true)
	}
}
