package backup

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// Restorer turns the keys of a backup into RESTORE commands. One goroutine calls command; any may read keys.
type Restorer struct {
	keys    atomic.Int64
	expired int64
	payload []byte
}

func (r *Restorer) Command(rec *rdb.Record) []string {
	if r.keys.Add(1); rec.ExpireAt != 0 && rec.ExpireAt <= time.Now().UnixMilli() {
		r.expired++ // sent all the same: the node's clock decides, and an existing key must go
	}
	r.payload = rdb.AppendPayload(r.payload[:0], &rec.Value, rdb.WriterOptions{Compress: true})
	if len(r.payload) <= session.WriteBatchBytes {
		return RestoreCommand(rec, r.payload)
	}
	argv := RestoreCommand(rec, nil)
	argv[payloadAt], r.payload = unsafe.String(&r.payload[0], len(r.payload)), nil // the command takes over the buffer
	return argv
}

// lane is the way to one primary.
type lane struct {
	batches chan [][]string
	batch   [][]string
	bytes   int
	db      int // selected after batch
}

func (l *lane) use(db int) {
	if l.db != db {
		l.batch, l.db = append(l.batch, session.SelectCommand(db)), db
	}
}

func (l *lane) flush() {
	if len(l.batch) > 0 {
		l.batches <- l.batch
		l.batch, l.bytes = nil, 0
	}
}

// sendPerKey sends one command for each key of a backup to the primary that owns it, unless command returns nil. It returns the
// sum of each primary's integer replies. It does not follow redirections or reconnect: after a failover in async mode, acknowledged
// writes may be missing.
func sendPerKey(ctx context.Context, c *session.Cluster, contents *archive.Contents, command func(*rdb.Record) []string) (sums []int64, _ error) {
	groups, err := c.KeyGroups(ctx)
	if err != nil {
		return nil, err
	}
	nodes, rs := c.Primaries()
	sums = make([]int64, len(rs))
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var senders sync.WaitGroup
	lanes, owners := make([]lane, len(rs)), make([]*lane, slot.Count)
	for i, r := range rs {
		lanes[i].batches = make(chan [][]string)
		for _, s := range session.SlotList(&nodes[i].Slots) {
			owners[s] = &lanes[i]
		}
		senders.Go(func() {
			for batch := range lanes[i].batches {
				if err := sendBatch(ctx, r, batch, &sums[i]); err != nil {
					fail(fmt.Errorf("%s: %w", r.Addr, err))
				}
			}
		})
	}
	err = contents.EachKey(ctx, func(_ slot.Slot, rec *rdb.Record) error {
		s := groups.Of(rec.Key)
		to := owners[s]
		if to == nil {
			return fmt.Errorf("slot %d has no owner", s)
		}
		argv := command(rec)
		if argv == nil {
			return ctx.Err()
		}
		to.use(rec.DB)
		to.batch = append(to.batch, argv)
		for _, arg := range argv {
			to.bytes += len(arg)
		}
		if to.bytes >= session.LoadBatchBytes || len(to.batch) >= session.LoadBatchKeys {
			to.flush()
		}
		return ctx.Err()
	})
	if err != nil {
		fail(err)
	}
	for i := range lanes {
		lanes[i].use(0)
		lanes[i].flush()
		close(lanes[i].batches)
	}
	senders.Wait()
	if ctx.Err() != nil {
		for _, r := range rs {
			r.Disconnect() // it may have another database selected
		}
	}
	return sums, context.Cause(ctx)
}

// The indexes of the payload and of the option REPLACE in the result of RestoreCommand.
const payloadAt, replaceAt = 3, 4

func RestoreCommand(rec *rdb.Record, payload []byte) []string {
	argv := []string{"RESTORE", string(rec.Key), strconv.FormatInt(rec.ExpireAt, 10), string(payload), "REPLACE", "ABSTTL"}
	switch rec.Usage {
	case rdb.UsageIdle:
		argv = append(argv, "IDLETIME", strconv.FormatUint(rec.Idle, 10))
	case rdb.UsageFreq:
		argv = append(argv, "FREQ", strconv.Itoa(int(rec.Freq)))
	}
	return argv
}

func sendBatch(ctx context.Context, r *session.Remote, batch [][]string, sum *int64) error {
	replies, err := r.Exchange(ctx, session.LoadTimeout, batch...)
	if err != nil {
		return fmt.Errorf("connection lost: %w", err)
	}
	for i, v := range replies {
		if err := v.Err(); err != nil && session.ErrorCode(err) != resp.ErrBusyKey.Code() { // without REPLACE, the existing key is meant to stay
			return fmt.Errorf("%s %.100q: %w", batch[i][0], batch[i][1], err)
		}
		*sum += v.Int
	}
	return nil
}
