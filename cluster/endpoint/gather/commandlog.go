package gather

import (
	"cmp"
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/value"
)

// SLOWLOG and COMMANDLOG cover the primaries, because a forwarded command is logged where it runs.

// defaultLogCount is the count of SLOWLOG GET without an argument.
const defaultLogCount = 10

// logGet merges the newest entries of all primaries.
func logGet(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, err := onPrimaries(ctx, c, u.Call())
	if err != nil {
		return err
	}
	var entries []resp.Value
	for _, reply := range replies {
		entries = append(entries, reply.Value().Elems...)
	}
	if slices.ContainsFunc(entries, func(e resp.Value) bool { return len(e.Elems) < 2 }) {
		return errMalformed
	}
	slices.SortStableFunc(entries, func(a, b resp.Value) int { return cmp.Compare(b.Elems[1].Int, a.Elems[1].Int) })
	count := int64(defaultLogCount)
	if argv := u.Commands[0].Argv; len(argv) > 2 {
		count, _ = value.ParseInt(argv[2]) // the primaries have accepted it
	}
	if count >= 0 {
		entries = entries[:min(int64(len(entries)), count)]
	}
	resp.Value{Kind: resp.KindArray, Elems: entries}.AppendTo(out)
	return nil
}

func logLen(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, err := onPrimaries(ctx, c, u.Call())
	out.Int(sum(replies))
	return err
}

func logReset(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	_, err := onPrimaries(ctx, c, u.Call())
	out.OK()
	return err
}
