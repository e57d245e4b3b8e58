package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/follow"
	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/split"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// run follows the shard, across reconnections and failovers, until ctx ends or the attempt fails.
func (f *follower) run(ctx context.Context) error {
	defer f.target.close()
	defer func() { f.source.primary.Disconnect() }()
	if err := f.target.open(ctx); err != nil {
		return err
	}
	if f.target.expiries != nil {
		f.eventf("warning: the target refuses CLIENT IMPORT-STREAM, so some small writes cause a copy of their whole key")
	}
	err := follow.Run(ctx, f, &f.pos, backup.FailoverTimeout)
	if e, ok := errors.AsType[*follow.UnavailableError](err); ok {
		return session.Errorf("", "the source shard of %s has been unavailable for %v: %s", f.status.Addr, backup.FailoverTimeout, session.Explain(e.Cause))
	}
	return err
}

// Disconnected implements follow.Consumer.
func (f *follower) Disconnected(ctx context.Context, cause error) (progressed bool, err error) {
	f.source.primary.Disconnect()
	if isFatal(cause) || isTargetLost(cause) {
		return false, cause
	}
	if session.Rejected(cause) {
		return false, session.Errorf("", "the source %s refused a command: %v", f.status.Addr, cause)
	}
	progressed = f.status.Phase != phaseConnecting
	if progressed {
		f.publish(phaseConnecting)
		f.eventf("connection lost: %v", cause)
	}
	if err := f.flush(ctx); err != nil {
		return false, err
	}
	f.distrustReads()
	return progressed, nil
}

// Connect implements follow.Consumer.
func (f *follower) Connect(ctx context.Context) (*client.Client, error) {
	if err := f.source.locate(ctx); err != nil {
		return nil, err
	}
	f.status.Addr = f.source.primary.Addr
	commands, err := f.source.primary.Call(ctx, session.ReplyTimeout, "COMMAND")
	if err != nil {
		return nil, err
	}
	server, err := f.source.primary.Info(ctx, "INFO", "server")
	if err != nil {
		return nil, err
	}
	f.table, f.modules = split.NewTable(commands), replay.NewModules(server)
	_, f.source.blessings.known = f.table["BLESS|GET"]
	if f.syncStamp, err = f.source.snapshotStamp(ctx); err != nil {
		return nil, err
	}
	stream := f.source.primary.Clone()
	err = stream.Connect(ctx)
	return stream.Conn, err
}

// Resumed implements follow.Consumer.
func (f *follower) Resumed() { f.eventf("resumed at offset %d", f.pos.Offset) }

// Reset implements follow.Consumer. It deletes the shard's keys on the target.
func (f *follower) Reset(ctx context.Context, at follow.Position) error {
	f.fullSyncs++
	if f.fullSyncs > importAttempts {
		return session.Errorf("Raise client-output-buffer-limit for replicas and repl-backlog-size on the source.",
			"%s was copied %d times without catching up", f.status.Addr, importAttempts)
	}
	f.publish(phaseCopying)
	if f.status.Copied+f.status.Commands > 0 {
		f.eventf("the source cannot resume the stream; copying the shard again")
		if err := f.wipe(ctx, replay.AllDatabases); err != nil {
			return err
		}
	}
	f.db, f.status.Copied, f.source.locator.History = 0, 0, at.History
	return nil
}

// Load implements follow.Consumer.
func (f *follower) Load(ctx context.Context, body io.Reader) error {
	modules := map[string]int64{}
	rec, hasIndexes := new(rdb.Record), false
	file := rdb.NewReader(body, rdb.ReaderOptions{
		Databases: math.MaxInt32, SkipModuleKeys: f.source.opts.SkipModuleKeys, SkippedModule: archive.CountModules(modules),
		AcceptNewer: true, Warn: f.keepWarning,
	})
	for rec.Kind != rdb.KindEnd {
		err := file.Next(rec)
		if _, ok := errors.AsType[*rdb.UnsupportedError](err); ok {
			return session.Errorf(strings.TrimSpace(backup.ModuleAdvice(err)), "%s holds unsupported data: %v", f.status.Addr, err)
		}
		switch corrupt, _ := errors.AsType[*rdb.CorruptError](err); {
		case corrupt != nil && !errors.Is(err, io.ErrUnexpectedEOF) && rec.Kind == rdb.KindKey && rec.Key != nil:
			return session.Errorf("Change or delete it on the source.", "key %q in database %d of %s cannot be copied: %v", rec.Key, rec.DB, f.status.Addr, corrupt)
		case err != nil:
			return fmt.Errorf("reading the snapshot: %w", err)
		case rec.Kind == rdb.KindAux && string(rec.Key) == rdb.AuxMigration:
			f.setIndexes(catalog.InMetadata(rec.Text))
			hasIndexes = true
		case rec.Kind == rdb.KindEnd && !hasIndexes:
			f.setIndexes(catalog.Catalog{}, nil)
		case rec.Kind != rdb.KindKey:
		case f.source.slots.Has(slot.Of(rec.Key)): // clients cannot see any other key
			if err := f.target.checkDatabase(ctx, rec.DB); err != nil {
				return err
			}
			f.rules.AddRecord(rec)
			f.store(replay.Key{DB: rec.DB, Name: string(rec.Key)}, rec)
			f.status.Copied++
		}
		if f.target.full() || rec.Kind == rdb.KindEnd {
			if err := cmp.Or(f.target.flush(ctx), f.altered.checkLimit(f.maxAltered)); err != nil {
				return err
			}
			f.publish(phaseCopying)
		}
	}
	for _, warning := range backup.DescribeSkipped(modules) {
		f.noteSkipped(warning)
	}
	f.source.foreignSeries = modules[value.TimeSeries.String()] > 0
	if err := f.admitRules(f.rules.All()); err != nil {
		return err
	}
	f.vectors.stamp = f.syncStamp
	if f.verifyCopies {
		f.verifyRequested.Store(true)
	}
	return nil
}
