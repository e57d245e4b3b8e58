package client

import (
	"cmp"
	"context"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// StartFullSync requests a snapshot as a replica without history, and returns its replication id and offset, separated by a space.
// ReceiveBulk then reads the snapshot. A refusal is a resp.Error. If ctx ends first, the connection is closed.
func (c *Client) StartFullSync(ctx context.Context) (position string, err error) {
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	err = cmp.Or(c.Send("PSYNC", "?", "-1"), c.Flush())
	var line []byte
	for err == nil && len(line) == 0 { // empty lines are keepalives
		line, err = c.ReceiveLine()
	}
	if err != nil {
		return "", cmp.Or(ctx.Err(), err)
	}
	position, ok := strings.CutPrefix(string(line), "+FULLRESYNC ")
	if !ok {
		return "", resp.Error(strings.TrimPrefix(string(line), "-"))
	}
	return position, nil
}
