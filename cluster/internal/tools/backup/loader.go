package backup

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
	"github.com/sextantdb/sextant/cluster/internal/tools/writer"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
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
	r.payload = AppendPayload(r.payload[:0], rec)
	if len(r.payload) <= writer.LargeBytes {
		return RestoreCommand(rec, r.payload)
	}
	argv := RestoreCommand(rec, nil)
	argv[payloadAt], r.payload = unsafe.String(&r.payload[0], len(r.payload)), nil // the command takes over the buffer
	return argv
}

// commandIfMissing is Command for a key that must not replace an existing one.
func (r *Restorer) commandIfMissing(rec *rdb.Record) []string {
	return slices.Delete(r.Command(rec), replaceAt, replaceAt+1)
}

// compressFrom is the size from which a payload is compressed, so that it stays within the limits that the stored value met.
// For smaller values, the CPU time on both sides matters more.
const compressFrom = 64 << 10

// AppendPayload appends the payload for RESTORE.
func AppendPayload(dst []byte, rec *rdb.Record) []byte {
	return rdb.AppendPayload(dst, &rec.Value, rdb.WriterOptions{Compress: (*value.Value)(&rec.Value).UncompressedBytes() >= compressFrom})
}

// heapFloor is an unused allocation that makes garbage collections rarer. A load keeps only a few megabytes alive, and allocates
// that much for every few thousand keys. A higher GOGC would also multiply the memory of large values.
const heapFloor = 16 << 20

// sendPerKey sends one command for each key of a backup to the primary that owns it, unless command returns nil. It returns the
// sum of each primary's integer replies, in which a key that RESTORE has left unchanged counts as 1.
func sendPerKey(ctx context.Context, c *session.Cluster, contents *archive.Contents, command func(*rdb.Record) []string) ([]int64, error) {
	return sendWithOverdraft(ctx, c, contents, command, nil)
}

// sendWithOverdraft is sendPerKey. Unless over is nil, the commands must be RESTORE with REPLACE.
func sendWithOverdraft(ctx context.Context, c *session.Cluster, contents *archive.Contents, command func(*rdb.Record) []string, over *overdraft) ([]int64, error) {
	groups, err := c.KeyGroups(ctx)
	if err != nil {
		return nil, err
	}
	w := writer.New(c)
	defer runtime.KeepAlive(make([]byte, heapFloor))
	sums, handlers := make([]int64, len(w.Primaries)), map[*writer.Primary]func(resp.Value) error{}
	for i, p := range w.Primaries {
		handlers[p] = func(v resp.Value) error {
			if session.ErrorCode(v.Err()) == resp.ErrBusyKey.Code() { // without REPLACE, the existing key stays
				sums[i]++
				return nil
			}
			sums[i] += v.Int
			return v.Err()
		}
	}
	err = contents.EachKey(ctx, func(_ slot.Slot, rec *rdb.Record) error {
		at, argv := groups.Of(rec.Key), command(rec)
		if argv == nil {
			return nil
		}
		next := writer.Command{DB: rec.DB, Argv: argv, Handle: handlers[w.Owner(at)]}
		if over != nil {
			next = over.guard(w.Owner(at), at, archive.Footprint(rec), next)
		}
		if err := w.Write(ctx, at, next); err != nil {
			return err
		}
		return over.retry(ctx, w)
	})
	if err == nil {
		err = w.Flush(ctx)
	}
	if err == nil && over != nil { // the last batches may have been refused
		err = cmp.Or(over.retry(ctx, w), w.Flush(ctx))
	}
	return sums, cmp.Or(err, w.Wait())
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
