package follow

import (
	"context"
	"errors"
	"io"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// CopySnapshot writes one snapshot of any Redis-compatible server to w, and returns its size. A server that refuses REPLCONF or one
// of its options can still send the snapshot.
func CopySnapshot(ctx context.Context, conn *client.Client, w io.Writer) (size int64, _ error) {
	l, err := open(ctx, conn, []string{"REPLCONF", "capa", "eof"}, []string{"REPLCONF", "rdb-only", "1"})
	if _, refused := errors.AsType[resp.Error](err); err != nil && !refused {
		return 0, err
	}
	conn.SetIOTimeout(StallTimeout)
	if _, err := l.StartSnapshot(ctx); err != nil {
		return 0, err
	}
	err = l.ReceiveSnapshot(ctx, func(body io.Reader) (err error) {
		size, err = io.Copy(w, body)
		return err
	})
	return size, err
}
