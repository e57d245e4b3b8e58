package gather

import (
	"bytes"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/cluster/internal/scancursor"
	"github.com/sextantdb/sextant/resp"
)

func dbSize(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, err := overAllSlots(ctx, c, u.Call(), 1)
	out.Int(sum(replies))
	return err
}

// keys falls back to a scan while slots move, because KEYS can take longer than the time between two moves.
func keys(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	call := u.Call()
	call.Dedicated = true
	replies, err := tryAllSlots(ctx, c, call, 0)
	if err != nil {
		return err
	}
	if replies == nil {
		return keysByScan(ctx, c, call.Argv[1], out)
	}
	total, elements := 0, make([][]byte, len(replies))
	for i, reply := range replies { // the keys may take gigabytes, so they are not decoded
		header, rest, _ := bytes.Cut(reply, []byte("\r\n"))
		n, err := strconv.Atoi(string(bytes.TrimPrefix(header, []byte("*"))))
		if err != nil {
			return errMalformed
		}
		total, elements[i] = total+n, rest
	}
	out.Array(total)
	for _, rest := range elements {
		out.Raw(rest)
	}
	return nil
}

func keysByScan(ctx context.Context, c *endpoint.Client, pattern []byte, out *resp.Writer) error {
	seen := map[string]bool{}
	for cursor, done := (scancursor.Cursor{}), false; !done; {
		var page []resp.Value
		var err error
		if page, cursor, done, err = scanPage(ctx, c, cursor, append(words("COUNT", "10000", "MATCH"), pattern)); err != nil {
			return err
		}
		for _, key := range page {
			seen[string(key.Str)] = true
		}
	}
	writeSet(out, seen)
	return nil
}

func writeSet(out *resp.Writer, names map[string]bool) {
	out.Array(len(names))
	for _, name := range slices.Sorted(maps.Keys(names)) {
		out.BulkString(name)
	}
}

// randomKey gives each shard that has keys the same chance.
func randomKey(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, err := overAllSlots(ctx, c, u.Call(), 2)
	if replies = slices.DeleteFunc(replies, func(r endpoint.Reply) bool { return r.Value().IsNull() }); len(replies) == 0 {
		out.Null()
	} else {
		out.Raw(replies[rand.IntN(len(replies))])
	}
	return err
}

func flush(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	call := u.Call()
	call.Dedicated = true
	_, err := overAllSlots(ctx, c, call, 2)
	out.OK()
	return err
}
