package admin

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/admin/internal/archive"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// A batch of RESTORE commands is sent when it reaches either limit. Each primary has one in flight and one being filled.
	loadBatchKeys  = 512
	loadBatchBytes = 256 << 10
	// loadTimeout allows for decoding the largest value that a node accepts.
	loadTimeout = 5 * time.Minute
)

// loader sends the keys of a backup to the primaries that own them. It does not follow redirections or reconnect: after a failover
// in async mode, acknowledged keys may be missing, so the restore has to start over.
type loader struct {
	stored  atomic.Int64
	expired int64 // owned by load
}

// lane is the way to one primary.
type lane struct {
	batches chan [][]string
	batch   [][]string
	bytes   int
	db      int // selected after batch
}

func (l *lane) flush() {
	if len(l.batch) > 0 {
		l.batches <- l.batch
		l.batch, l.bytes = nil, 0
	}
}

func (l *loader) load(ctx context.Context, contents *archive.Contents, nodes []*manage.Node, rs []*remote) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var senders sync.WaitGroup
	lanes, owners := make([]lane, len(rs)), make([]*lane, slot.Count)
	for i, r := range rs {
		lanes[i].batches = make(chan [][]string)
		for _, s := range slotList(&nodes[i].Slots) {
			owners[s] = &lanes[i]
		}
		senders.Go(func() {
			for batch := range lanes[i].batches {
				if err := l.send(ctx, r, batch); err != nil {
					fail(fmt.Errorf("%s: %w", r.addr, err))
				}
			}
		})
	}
	var payload []byte
	err := contents.EachKey(ctx, func(s slot.Slot, rec *rdb.Record) error {
		to := owners[s]
		if to == nil {
			return fmt.Errorf("slot %d has no owner", s)
		}
		if rec.ExpireAt != 0 && rec.ExpireAt <= time.Now().UnixMilli() {
			l.expired++ // sent all the same: the node's clock decides, and an existing key must go
		}
		payload = rdb.AppendPayload(payload[:0], &rec.Value, rdb.WriterOptions{Compress: true})
		if to.db != rec.DB {
			to.batch, to.db = append(to.batch, selectCommand(rec.DB)), rec.DB
		}
		to.batch = append(to.batch, restoreCommand(rec, payload))
		if to.bytes += len(rec.Key) + len(payload); to.bytes >= loadBatchBytes || len(to.batch) >= loadBatchKeys {
			to.flush()
		}
		return ctx.Err()
	})
	if err != nil {
		fail(err)
	}
	for i := range lanes {
		lanes[i].flush()
		close(lanes[i].batches)
	}
	senders.Wait()
	return context.Cause(ctx)
}

func restoreCommand(rec *rdb.Record, payload []byte) []string {
	argv := []string{"RESTORE", string(rec.Key), strconv.FormatInt(rec.ExpireAt, 10), string(payload), "REPLACE", "ABSTTL"}
	switch rec.Usage {
	case rdb.UsageIdle:
		argv = append(argv, "IDLETIME", strconv.FormatUint(rec.Idle, 10))
	case rdb.UsageFreq:
		argv = append(argv, "FREQ", strconv.Itoa(int(rec.Freq)))
	}
	return argv
}

func (l *loader) send(ctx context.Context, r *remote, batch [][]string) error {
	replies, err := r.exchange(ctx, loadTimeout, batch...)
	if err != nil {
		return fmt.Errorf("connection lost: %w", err)
	}
	for i, v := range replies {
		switch err, isKey := v.Err(), batch[i][0] == "RESTORE"; {
		case err != nil && isKey:
			return fmt.Errorf("key %.100q: %w", batch[i][1], err)
		case err != nil:
			return fmt.Errorf("database %s: %w", batch[i][1], err)
		case isKey:
			l.stored.Add(1)
		}
	}
	return nil
}
