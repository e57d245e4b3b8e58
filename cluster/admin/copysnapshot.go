package admin

import (
	"context"
	"io"

	"github.com/sextantdb/sextant/cluster/tools/follow"
	"github.com/sextantdb/sextant/resp/client"
)

// CopySnapshot writes an RDB file of the server behind conn to w, and returns its size. The caller must then close conn.
func CopySnapshot(ctx context.Context, conn *client.Client, w io.Writer) (int64, error) {
	return follow.CopySnapshot(ctx, conn, w)
}
