package gather

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

const (
	keyspaceHeader = "# Keyspace\r\n"
	keyspaceRow    = "db%d:keys=%d,expires=%d,avg_ttl=%d"
	// keyspaceWait bounds an INFO that does not name the keyspace. Clients send it when they connect, and operators during an outage.
	keyspaceWait = 2 * time.Second
)

// info returns the entry node's INFO with the keyspace of all shards.
func info(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	call := u.Call()
	call.Idempotent, call.Dedicated = true, len(call.Argv) > 1 // some sections scan the keyspace
	reply, err := onNode(ctx, c, c.View().Self, call)
	if err != nil {
		return err
	}
	if reply.Err() != nil {
		out.Raw(reply)
		return nil
	}
	before, rest, found := strings.Cut(c.PresentInfo(string(reply.Value().Str)), keyspaceHeader)
	if !found {
		out.Verbatim("txt", before)
		return nil
	}
	named := slices.ContainsFunc(call.Argv[1:], func(word []byte) bool { return command.Is(word, "KEYSPACE") })
	if !named {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, keyspaceWait)
		defer cancel()
	}
	counts, err := countKeys(ctx, c, u.Commands[0].Cmd, [][]byte{call.Argv[0], []byte("keyspace")}, named) // clients send a plain INFO as they connect
	rows := sumKeyspace(counts)
	if err != nil && named {
		return err
	} else if refusal, ok := errors.AsType[resp.Error](err); ok {
		rows = "keyspace_error:" + string(refusal) + "\r\n"
	} else if err != nil {
		rows = "keyspace_error:a shard did not answer\r\n"
	}
	if next := strings.Index(rest, "\r\n# "); next >= 0 {
		rows += rest[next:]
	}
	out.Verbatim("txt", before+keyspaceHeader+rows)
	return nil
}

func sumKeyspace(counts census) string {
	type total struct {
		keys, expires int64
		ttls          float64
	}
	totals := map[int]total{}
	for _, reply := range counts.replies {
		for line := range strings.Lines(string(reply.Str)) {
			var db int
			var keys, expires, ttl int64
			if _, err := fmt.Sscanf(line, keyspaceRow, &db, &keys, &expires, &ttl); err == nil && keys > 0 {
				t := totals[db]
				totals[db] = total{t.keys + keys, t.expires + expires, t.ttls + float64(ttl)*float64(expires)}
			}
		}
	}
	for db, moving := range counts.correction {
		if _, listed := totals[db]; !listed && moving.keys > 0 {
			totals[db] = total{}
		}
	}
	var rows strings.Builder
	for _, db := range slices.Sorted(maps.Keys(totals)) {
		t, moving := totals[db], counts.correction[db]
		fmt.Fprintf(&rows, keyspaceRow+"\r\n", db, t.keys+moving.keys, t.expires+moving.expires, int64(t.ttls/float64(max(t.expires, 1))))
	}
	return rows.String()
}
