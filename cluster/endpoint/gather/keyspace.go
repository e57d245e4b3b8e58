package gather

import (
	"bytes"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/endpoint/scancursor"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

func dbSize(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	counts, err := countKeys(ctx, c, u.Commands[0].Cmd, u.Commands[0].Argv, true)
	keys := counts.correction[c.DB()].keys
	for _, reply := range counts.replies {
		keys += reply.Int
	}
	out.Int(keys)
	return err
}

// keys falls back to a scan while slots move, because KEYS can take longer than the time between two moves.
func (g GroupCommits) keys(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	call := u.Call()
	call.Dedicated = true
	replies, err := tryAllSlots(ctx, c, call, 0)
	if err != nil {
		return err
	}
	if replies == nil {
		return g.keysByScan(ctx, c, u.Commands[0].Cmd, call.Argv[1], out)
	}
	var all elements
	for _, reply := range replies {
		if !all.add(reply) {
			return errMalformed
		}
	}
	all.write(out)
	return nil
}

// elements joins arrays without decoding them, because keys may take gigabytes.
type elements struct {
	count, size int
	encoded     [][]byte
}

// add reports whether array is one.
func (e *elements) add(array []byte) bool {
	header, rest, _ := bytes.Cut(array, []byte("\r\n"))
	n, err := strconv.Atoi(string(bytes.TrimPrefix(header, []byte("*"))))
	e.count, e.size, e.encoded = e.count+n, e.size+len(rest), append(e.encoded, rest)
	return err == nil
}

func (e *elements) write(out *resp.Writer) {
	out.Array(e.count)
	out.Swap(slices.Grow(out.Bytes(), e.size))
	for _, rest := range e.encoded {
		out.Raw(rest)
	}
}

func (g GroupCommits) keysByScan(ctx context.Context, c *endpoint.Client, cmd *command.Command, pattern []byte, out *resp.Writer) error {
	before, _ := g()
	seen := map[string]bool{}
	for cursor, done := (scancursor.Cursor{}), false; !done; {
		var page endpoint.Reply
		var err error
		if page, cursor, done, err = scanPage(ctx, c, cmd, cursor, append(words("COUNT", "10000", "MATCH"), pattern)); err != nil {
			return err
		}
		for _, key := range page.Value().Elems {
			seen[string(key.Str)] = true
		}
	}
	if changed, err := g.changedSince(ctx, c, before); err != nil {
		return err
	} else if changed {
		return g.keysByScan(ctx, c, cmd, pattern, out)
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
	replies = slices.DeleteFunc(replies, func(r endpoint.Reply) bool { return r.Value().IsNull() })
	if len(replies) == 0 {
		out.Null()
	} else {
		out.Raw(replies[rand.IntN(len(replies))])
	}
	return err
}

type afterFlush func(context.Context) error

func (after afterFlush) flush(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	call := u.Call()
	call.Dedicated = true
	_, err := overAllSlots(ctx, c, call, 2)
	if err == nil && (c.DB() == 0 || u.Commands[0].Cmd.FullName() == "FLUSHALL") {
		err = after(ctx)
	}
	out.OK()
	return err
}
