package persist

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"strconv"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/snapshot"
	"github.com/sextantdb/sextant/store/value"
)

// writeCommands writes everything in as commands (aof-use-rdb-preamble no): strings as SET, everything else
// as RESTORE of its DUMP payload, which keeps every type and encoding exact, in one command that is never torn; but hashes with fields
// that expire field by field, since Redis and Valkey do not read each other's payloads of those.
func writeCommands(ctx context.Context, dst io.Writer, in *snapshot.Stream, o StreamOptions, ts int64, checksums bool) (err error) {
	passed := in.Write(ctx, dst, func(out io.Writer) {
		w := newCommandWriter(out, ts, checksums)
		if o.Info.Migration != "" {
			w.call(rdb.MigrationCommand([]byte(o.Info.Migration))...)
		}
		for _, code := range o.Libraries {
			w.call([]byte("FUNCTION"), []byte("LOAD"), []byte("REPLACE"), code)
		}
		failed := func() error { _, err := w.out.Write(nil); return err }
		if err = eachEntry(ctx, in, &o, failed, func(img *store.Image) { w.entry(img, o); w.sealIfDue() }); err == nil {
			err = w.finish(o.Info.Replication)
		}
	})
	if err == nil {
		err = passed
	}
	return err
}

// commandWriter writes entries as commands.
type commandWriter struct {
	out  *bufio.Writer // writes to file
	file summedFile
	num  [20]byte
	db   int
	buf  []byte
}

func (w *commandWriter) head(words int) {
	_ = w.out.WriteByte('*') // bufio keeps the first error for Flush
	_, _ = w.out.Write(strconv.AppendInt(w.num[:0], int64(words), 10))
	_, _ = w.out.WriteString("\r\n")
}

func (w *commandWriter) word(b []byte) {
	_ = w.out.WriteByte('$')
	_, _ = w.out.Write(strconv.AppendInt(w.num[:0], int64(len(b)), 10))
	_, _ = w.out.WriteString("\r\n")
	_, _ = w.out.Write(b)
	_, _ = w.out.WriteString("\r\n")
}

func (w *commandWriter) call(words ...[]byte) {
	w.head(len(words))
	for _, b := range words {
		w.word(b)
	}
}

func (w *commandWriter) entry(img *store.Image, o StreamOptions) {
	if img.DB != w.db {
		w.db = img.DB
		w.call([]byte("SELECT"), strconv.AppendInt(nil, int64(img.DB), 10))
	}
	v := rdb.Value{Type: img.Type, Encoding: img.Encoding, Payload: img.Payload, Object: img.Object}
	expires := img.ExpireAt != store.NoExpire
	if v.IsString() && v.Object == nil {
		n := 3
		if expires {
			n = 5
		}
		w.head(n)
		w.word([]byte("SET"))
		w.word(img.Key)
		if img.Encoding == value.Int {
			w.word(strconv.AppendInt(nil, int64(binary.LittleEndian.Uint64(img.Payload)), 10))
		} else {
			w.word(img.Payload)
		}
		if expires {
			w.word([]byte("PXAT"))
			w.word(strconv.AppendInt(nil, max(img.ExpireAt, 1), 10))
		}
		return
	}
	at := int64(0)
	if expires {
		at = max(img.ExpireAt, 1)
	}
	if v.TimedFields() {
		w.timedHash(img, at)
		return
	}
	w.buf = rdb.AppendPayload(w.buf[:0], &v, rdb.WriterOptions{Compress: o.Compress})
	w.call([]byte("RESTORE"), img.Key, strconv.AppendInt(nil, at, 10), w.buf, []byte("ABSTTL"))
}

func (w *commandWriter) timedHash(img *store.Image, keyAt int64) {
	value.HashOf(img.Encoding, img.Payload, img.Object, 0).EachTimed(func(field, val []byte, at int64) bool {
		w.call([]byte("HSET"), img.Key, field, val)
		if at != 0 {
			w.call([]byte("HPEXPIREAT"), img.Key, strconv.AppendInt(nil, at, 10), []byte("FIELDS"), []byte("1"), field)
		}
		return true
	})
	if keyAt != 0 {
		w.call([]byte("PEXPIREAT"), img.Key, strconv.AppendInt(nil, keyAt, 10))
	}
}
