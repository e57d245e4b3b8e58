package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/seriesrules"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/split"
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
		} else if err == nil {
			err = f.followRules(ctx, c)
		}
		if err != nil {
			return err
		}
		if f.target.expiries != nil {
			effect.Steps = replay.ForPlainClient(effect.Steps)
		}
		f.modules.Adapt(effect.Steps)
		for _, step := range f.withCopies(effect.Steps) {
			if err := f.admit(ctx, &step); err != nil {
				return err
			}
			if f.source.slots.Has(slot.OfString(step.Key.Name)) {
				f.vectors.observe(step, f.exceptions.Skips(step.Key, c.End))
				f.noteChange(step, c.End)
				f.replayer.Add(step, c.End)
			}
		}
		if effect.Flush || len(effect.Steps) > 0 {
			f.status.Commands++
		}
		if f.unreplicated.Advance(c) {
			f.changes.AddUnknown()
		}
		f.pos.Offset = c.End
		if f.target.full() || f.replayer.Full() {
			if err := f.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// admit fails if the target lacks a database of step, or the source does not own its slot.
func (f *follower) admit(ctx context.Context, step *replay.Step) error {
	db := step.Key.DB
	if step.Move != nil {
		db = max(db, step.Move.To.DB)
	}
	if s := slot.OfString(step.Key.Name); !f.source.slots.Has(s) && (step.Argv == nil || step.Argv[0] != "UNLINK") { // a leftover key may expire
		return slotsMoving(fmt.Sprintf("%s wrote to slot %d, which it did not own", f.status.Addr, s))
	}
	return f.target.checkDatabase(ctx, db)
}

// flush returns when the target has applied all steps so far.
func (f *follower) flush(ctx context.Context) error {
	for more := true; more; more = f.replayer.Resume() {
		if err := f.target.flush(ctx); err != nil {
			return err
		}
	}
	return nil
}

// send implements replay.Sender.
func (f *follower) send(key replay.Key, handle func([]resp.Value), commands ...[]string) {
	if f.target.expiries != nil {
		f.sendProbed(key, handle, commands[0]) // only a move has several commands
		return
	}
	f.target.queue(key, func(replies []resp.Value, _ int64) error {
		f.checkReply(key, commands[0], replies[0])
		handle(replies)
		return nil
	}, commands...)
}

func (f *follower) checkReply(key replay.Key, argv []string, reply resp.Value) {
	if f.modules.Doubts(argv[0], reply) {
		f.exceptions.MarkStale(key)
	}
}

// sendProbed queues a command for a target that expires keys itself. The key becomes stale if it may have expired early.
func (f *follower) sendProbed(key replay.Key, handle func([]resp.Value), argv []string) {
	probes := f.target.expiries.Probes(replay.Step{Key: key, Argv: argv})
	commands := append(slices.Clip(probes), argv)
	// A hash loses its own expiry time if its last field expires between the probe and the command.
	recheck := len(probes) > 0 && argv[0][0] == 'H'
	if recheck {
		commands = append(commands, probes[0])
	}
	f.target.queue(key, func(replies []resp.Value, now int64) error {
		expired := func(v resp.Value) bool { return replay.Expired(v, now) } // also holds for an error
		if slices.ContainsFunc(replies[:len(probes)], expired) || recheck && replies[0].Int != replies[len(replies)-1].Int {
			f.exceptions.MarkStale(key)
		}
		f.checkReply(key, argv, replies[len(probes)])
		handle(replies[len(probes):])
		return nil
	}, commands...)
}

func (f *follower) translate(ctx context.Context, argv []string) (replay.Effect, error) {
	if argv[0] == "SELECT" && len(argv) == 2 {
		db, err := strconv.Atoi(argv[1])
		if err != nil || db < 0 {
			return replay.Effect{}, session.Errorf("", "%s selected the invalid database %.20q", f.status.Addr, argv[1])
		}
		f.db = db
	}
	f.replayer.Blessings = f.replayer.Blessings || argv[0] == "BLESS"
	if f.followIndexes(argv) {
		return replay.Effect{}, nil
	}
	effect, err := replay.Translate(f.table, f.db, argv)
	if err != nil {
		return effect, session.Errorf("", "%s: %v", f.status.Addr, err)
	}
	if !effect.Opaque {
		return effect, nil
	}
	keys, err := f.source.primary.Call(ctx, session.ReplyTimeout, append([]string{"COMMAND", "GETKEYSANDFLAGS"}, argv...)...)
	for _, key := range split.WrittenKeys(keys) {
		effect.Steps = append(effect.Steps, replay.Step{Key: replay.Key{DB: f.db, Name: key}})
	}
	if session.ErrorCode(err) == "ERR" || err == nil && len(effect.Steps) == 0 {
		if f.source.opts.SkipModuleKeys && f.isModuleCommand(ctx, argv[0]) {
			return replay.Effect{}, nil
		}
		return effect, session.Errorf("", "%s ran the unsupported command %.100q", f.status.Addr, argv[0])
	}
	return effect, err
}

// isModuleCommand reports whether a module of the source defines the command.
func (f *follower) isModuleCommand(ctx context.Context, name string) bool {
	const flags = 2
	v, err := f.source.primary.Call(ctx, session.ReplyTimeout, "COMMAND", "INFO", name)
	return err == nil && len(v.Elems) == 1 && len(v.Elems[0].Elems) > flags && slices.Contains(v.Elems[0].Elems[flags].Texts(), "module")
}

// recopy copies all stale keys from the source. REQUIRES: nothing is queued for the target.
func (f *follower) recopy(ctx context.Context) error {
	for f.exceptions.StaleCount() > 0 { // a copy may show a new compaction rule
		plain, families := f.staleKeys()
		if err := f.recopyFamilies(ctx, families); err != nil {
			return err
		}
		if err := f.recopyPlain(ctx, slices.DeleteFunc(plain, f.isLinked)); err != nil {
			return err
		}
	}
	if f.exceptions.Advance(f.pos.Offset) > maxAheadBytes {
		return session.Errorf("Import when the source has fewer writes.", "the import is too far behind %s", f.status.Addr)
	}
	if refusal := f.source.blessings.refusal; refusal != nil && f.replayer.Blessings { // a copy may have lost the flag
		return session.Errorf("Grant +bless|get to the source's user.", "%s has blessed keys, but refuses BLESS GET: %v", f.status.Addr, refusal)
	}
	return f.altered.checkLimit(f.maxAltered)
}

// recopyPlain copies keys that have no known compaction rules.
func (f *follower) recopyPlain(ctx context.Context, keys []replay.Key) error {
	var named []seriesrules.Rule
	for len(keys) > 0 {
		var series []string
		var copies []func()
		n, err := f.source.fetch(ctx, keys, func(key replay.Key, rec *rdb.Record, offset int64) {
			if seriesrules.SeriesOf(rec) != nil {
				series = append(series, key.Name)
			}
			copies = append(copies, func() { f.storeCopy(key, rec, offset) })
		})
		if err == nil { // the keys stay stale if this fails
			named, err = f.source.rulesOf(ctx, keys[0].DB, series)
		}
		if err != nil {
			return err
		}
		for _, store := range copies {
			store()
		}
		learned, refusal := f.learnRules(named)
		if err := cmp.Or(refusal, f.target.flush(ctx)); err != nil {
			return err
		}
		keys = keys[n:]
		if learned {
			keys = slices.DeleteFunc(keys, f.isLinked)
		}
	}
	return nil
}

// storeCopy queues the state that a stale key had at offset.
func (f *follower) storeCopy(key replay.Key, rec *rdb.Record, offset int64) {
	f.store(key, rec)
	f.exceptions.Copied(key, offset)
	f.status.Recopied++
}

// wipe deletes the shard's keys in one database of the target, or in replay.AllDatabases.
func (f *follower) wipe(ctx context.Context, db int) error {
	if err := f.flush(ctx); err != nil {
		return err
	}
	err := f.target.wipe(ctx, db, &f.source.slots)
	f.altered.forget(db)
	f.rules.Forget(db)
	if db == replay.AllDatabases {
		f.exceptions = replay.Exceptions{}
	} else {
		f.exceptions.Forget(db)
	}
	return err
}

// distrustReads discards what was read ahead of the stream, because the next primary may lack those writes.
func (f *follower) distrustReads() {
	f.exceptions.Rewind(f.pos.Offset)
	if f.verification != nil {
		f.abandonVerification()
	}
	if r := f.recheck.Load(); r != nil {
		r.start, r.passes = -1, 0
		r.settled.Store(false)
	}
}
