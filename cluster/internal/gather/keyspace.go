package gather

import (
	"bytes"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/resp"
)

func dbSize(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, _, err := overAllSlots(ctx, c, u.Call(), false)
	var sum int64
	for _, reply := range replies {
		sum += reply.Value().Int
	}
	out.Int(sum)
	return err
}

func keys(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	call := u.Call()
	call.Dedicated = true
	replies, passes, err := overAllSlots(ctx, c, call, true)
	if err != nil {
		return err
	}
	if passes > 1 {
		writeUnion(out, replies)
		return nil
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

// union returns the distinct strings of array replies, sorted.
func union(replies []endpoint.Reply) []string {
	seen := map[string]bool{}
	for _, reply := range replies {
		for _, e := range reply.Value().Elems {
			seen[string(e.Str)] = true
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

func writeUnion(out *resp.Writer, replies []endpoint.Reply) {
	names := union(replies)
	out.Array(len(names))
	for _, name := range names {
		out.BulkString(name)
	}
}

// randomKey gives each shard that has keys the same chance.
func randomKey(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, _, err := overAllSlots(ctx, c, u.Call(), true)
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
	_, _, err := overAllSlots(ctx, c, call, true)
	out.OK()
	return err
}
