package backup

import (
	"cmp"
	"context"
	"hash/maphash"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer"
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
	r.keys.Add(1)
	if hasExpired(rec) {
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

func hasExpired(rec *rdb.Record) bool {
	return rec.ExpireAt != 0 && rec.ExpireAt <= time.Now().UnixMilli()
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
// sum of each primary's integer replies.
func sendPerKey(ctx context.Context, c *session.Cluster, contents *archive.Contents, command func(*rdb.Record) []string) ([]int64, error) {
	return keyPass{command: command}.send(ctx, c, contents)
}

// keyPass is sendPerKey with options.
type keyPass struct {
	command func(*rdb.Record) []string
	// over, if set, repeats the commands that a full node refuses. They must be RESTORE.
	over *overdraft
	// exists, if set, is called for each key whose reply is BUSYKEY or a positive number, unless it has expired in the backup.
	exists func(db int, key string)
}

func (k keyPass) send(ctx context.Context, c *session.Cluster, contents *archive.Contents) ([]int64, error) {
	command, over := k.command, k.over
	groups, err := c.KeyGroups(ctx)
	if err != nil {
		return nil, err
	}
	w := writer.New(c)
	defer runtime.KeepAlive(make([]byte, heapFloor))
	sums, handlers := make([]int64, len(w.Primaries)), map[*writer.Primary]func(resp.Value) error{}
	for i, p := range w.Primaries {
		handlers[p] = func(v resp.Value) error {
			if isBusyKey(v) { // without REPLACE, the existing key stays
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
		if k.exists != nil && !hasExpired(rec) {
			db, key, handle := rec.DB, string(rec.Key), next.Handle
			next.Handle = func(v resp.Value) error {
				if isBusyKey(v) || v.Int > 0 {
					k.exists(db, key)
				}
				return handle(v)
			}
		}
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

func isBusyKey(v resp.Value) bool { return session.ErrorCode(v.Err()) == resp.ErrBusyKey.Code() }

// keySet holds 64-bit hashes instead of keys, so it can rarely report a key that was not added.
type keySet map[uint64]struct{}

var keySeed = maphash.MakeSeed()

func (s keySet) add(db int, key string) { s[maphash.String(keySeed, key)+uint64(db)] = struct{}{} }

func (s keySet) has(rec *rdb.Record) bool {
	_, ok := s[maphash.Bytes(keySeed, rec.Key)+uint64(rec.DB)]
	return ok
}

func memoryUsage(rec *rdb.Record) []string { return []string{"MEMORY", "USAGE", string(rec.Key)} }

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
	if rec.Blessed {
		argv = append(argv, "NO-EVICT")
	}
	return argv
}
