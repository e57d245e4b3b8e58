package persist

import (
	"bufio"
	"context"
	"io"
	"strconv"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/snapshot"
	"github.com/sextantdb/sextant/store/value"
)

// writeCommands writes the snapshot in as commands (aof-use-rdb-preamble no).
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
		encoder := value.CommandEncoder{Dumper: rdb.Dumper{Compress: o.Compress}, Emit: func(argv [][]byte, _ int) error {
			w.call(argv...)
			w.sealIfDue()
			return failed()
		}}
		var v value.Value // outside the loop, because it escapes
		if err = eachEntry(ctx, in, &o, failed, func(img *store.Image) {
			w.selectDB(img.DB)
			v = img.Value()
			_ = encoder.Encode(img.Key, &v, img.ExpireAt) // failed returns the same error
			if img.Blessed {
				_ = encoder.Bless()
			}
		}); err == nil {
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

func (w *commandWriter) selectDB(db int) {
	if db != w.db {
		w.db = db
		w.call([]byte("SELECT"), strconv.AppendInt(nil, int64(db), 10))
	}
}
