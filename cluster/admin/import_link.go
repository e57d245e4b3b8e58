package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/admin/internal/archive"
	"github.com/sextantdb/sextant/cluster/admin/internal/replay"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// streamReadAhead is the number of socket reads that may be parsed but not yet applied.
	streamReadAhead = 16
	ackInterval     = 200 * time.Millisecond
)

// run follows the shard, across reconnections and failovers, until ctx ends or the attempt fails.
func (f *follower) run(ctx context.Context) error {
	defer f.target.close()
	if err := f.target.open(ctx); err != nil {
		return err
	}
	if f.target.expiries != nil {
		f.eventf("warning: the target refuses CLIENT IMPORT-STREAM, so some small writes cause a copy of their whole key")
	}
	for lost := time.Now(); ; {
		err := f.link(ctx)
		if isFatal(err) || isTargetLost(err) || ctx.Err() != nil {
			return err
		}
		switch errorCode(err) {
		case "ERR", "NOAUTH", "WRONGPASS", resp.NoPerm:
			return Errorf("", "the source %s refused a command: %v", f.status.Addr, err)
		}
		if f.status.Phase != phaseConnecting {
			lost = time.Now()
			f.publish(phaseConnecting)
			f.eventf("connection lost: %v", err)
		} else if time.Since(lost) > failoverPatience {
			return Errorf("", "the source shard of %s has been unavailable for %v: %s", f.status.Addr, failoverPatience, explain(err))
		}
		if err := f.flush(ctx); err != nil {
			return err
		}
		f.distrustReads()
		time.Sleep(4 * pollInterval)
	}
}

// link serves one replication connection. It always returns an error.
func (f *follower) link(ctx context.Context) error {
	defer func() { f.source.primary.disconnect() }()
	if err := f.source.locate(ctx); err != nil {
		return err
	}
	f.status.Addr = f.source.primary.addr
	commands, err := f.source.primary.call(ctx, replyTimeout, "COMMAND")
	if err != nil {
		return err
	}
	server, err := f.source.primary.info(ctx, "INFO", "server")
	if err != nil {
		return err
	}
	f.table, f.modules = replay.NewTable(commands), replay.NewModules(server)
	stream := f.source.primary.clone()
	defer stream.disconnect()
	if err := stream.do(ctx, "REPLCONF", "capa", "eof", "capa", "psync2"); err != nil {
		return err
	}
	// Valkey chooses the snapshot's format by the replica's version. Redis rejects the option.
	if _, err := stream.exchange(ctx, replyTimeout, []string{"REPLCONF", "version", rdb.ReadsValkey}); err != nil {
		return err
	}
	conn := stream.conn
	var workers sync.WaitGroup
	defer workers.Wait()
	linked, unlink := context.WithCancelCause(ctx)
	defer unlink(nil)
	context.AfterFunc(linked, func() { _ = conn.Close() })
	if err := f.synchronize(ctx, conn); err != nil {
		return err
	}
	batches, start := make(chan []replay.Command, streamReadAhead), f.offset
	workers.Go(func() { acknowledge(linked, conn) })
	workers.Go(func() {
		defer close(batches)
		unlink(replay.Read(conn.Stream(), start, func(batch []replay.Command) error {
			select {
			case batches <- batch:
				return nil
			case <-linked.Done():
				return linked.Err()
			}
		}))
	})
	// Redis 7.0 lacks NO-TOUCH, which keeps our reads out of the eviction statistics.
	if _, err := f.source.primary.exchange(ctx, replyTimeout, []string{"CLIENT", "NO-TOUCH", "ON"}); err != nil {
		return err
	}
	if err := f.follow(ctx, batches); err != nil {
		return err
	}
	return context.Cause(linked)
}

// acknowledge keeps the link alive. It reports offset 0, so that the source's WAIT never counts the import as a copy of a write.
func acknowledge(ctx context.Context, conn *client.Client) {
	for cmp.Or(conn.Send("REPLCONF", "ACK", "0"), conn.Flush()) == nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(ackInterval):
		}
	}
}

// synchronize resumes the stream after the last applied command, or else replaces the shard's keys with a snapshot.
func (f *follower) synchronize(ctx context.Context, conn *client.Client) error {
	stamp, err := f.source.snapshotStamp(ctx)
	if err != nil {
		return err
	}
	conn.SetIOTimeout(stallTimeout)
	err = cmp.Or(conn.Send("PSYNC", cmp.Or(f.history, "?"), strconv.FormatInt(f.offset+1, 10)), conn.Flush())
	var reply []string
	for err == nil && len(reply) == 0 { // empty lines are keepalives
		var line []byte
		line, err = conn.ReceiveLine()
		reply = strings.Fields(string(line))
	}
	switch {
	case err != nil:
		return err
	case reply[0] == "+CONTINUE" && len(reply) == 2:
		f.history = reply[1]
		f.eventf("resumed at offset %d", f.offset)
		return nil
	case reply[0] != "+FULLRESYNC" || len(reply) != 3:
		return resp.Error(strings.TrimPrefix(strings.Join(reply, " "), "-"))
	}
	if f.fullSyncs++; f.fullSyncs > importAttempts {
		return Errorf("Raise client-output-buffer-limit for replicas and repl-backlog-size on the source.",
			"%s was copied %d times without catching up", f.status.Addr, importAttempts)
	}
	f.publish(phaseCopying)
	if f.status.Copied+f.status.Commands > 0 {
		f.eventf("the source cannot resume the stream; copying the shard again")
		if err := f.wipe(ctx, replay.AllDatabases); err != nil {
			return err
		}
	}
	f.history, f.db, f.status.Copied, f.source.history = "", 0, 0, reply[1]
	if f.offset, err = strconv.ParseInt(reply[2], 10, 64); err != nil {
		return err
	}
	if err := f.loadSnapshot(ctx, conn); err != nil {
		return err
	}
	f.history, f.vectors.stamp = reply[1], stamp
	if f.verifyCopies {
		f.verifyRequested.Store(true)
	}
	return nil
}

func (f *follower) loadSnapshot(ctx context.Context, conn *client.Client) error {
	_, body, err := conn.ReceiveBulk(nil)
	if err != nil {
		return err
	}
	modules := map[string]int64{}
	rec := new(rdb.Record)
	file := rdb.NewReader(body, rdb.ReaderOptions{Databases: math.MaxInt32, SkipModuleKeys: f.source.opts.SkipModuleKeys, SkippedModule: archive.CountModules(modules)})
	for rec.Kind != rdb.KindEnd {
		err := file.Next(rec)
		if _, ok := errors.AsType[*rdb.UnsupportedError](err); ok {
			return Errorf(strings.TrimSpace(moduleAdvice(err)), "%s holds unsupported data: %v", f.status.Addr, err)
		}
		switch corrupt, _ := errors.AsType[*rdb.CorruptError](err); {
		case corrupt != nil && !errors.Is(err, io.ErrUnexpectedEOF) && rec.Kind == rdb.KindKey && rec.Key != nil:
			return Errorf("Change or delete it on the source.", "key %q in database %d of %s cannot be copied: %v", rec.Key, rec.DB, f.status.Addr, corrupt)
		case err != nil:
			return fmt.Errorf("reading the snapshot: %w", err)
		case rec.Kind != rdb.KindKey:
		case f.source.slots.Has(slot.Of(rec.Key)): // clients cannot see any other key
			if err := f.target.checkDatabase(ctx, rec.DB); err != nil {
				return err
			}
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
	for _, warning := range describeSkipped(modules) {
		f.eventf("warning: %s", warning)
	}
	_, err = io.Copy(io.Discard, body) // the end marker
	return err
}
