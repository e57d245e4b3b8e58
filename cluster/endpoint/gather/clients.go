package gather

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// The CLIENT commands reach every entry node, including this one, over a link. No node can recognize the caller there, so the
// handlers apply SKIPME. Another node shows only its endpoint clients, whose ids are unique in the cluster.

func otherEntryNodes(v *topology.View) []topology.Node {
	return slices.DeleteFunc(slices.Clone(v.Nodes), func(n topology.Node) bool {
		return n.Myself || !n.Endpoint
	})
}

// onEntryNodes runs a call on this node, which validates it, and then on the other entry nodes.
func onEntryNodes(ctx context.Context, c *endpoint.Client, argv [][]byte, send sendFunc) ([]endpoint.Reply, error) {
	call := endpoint.Call{Argv: argv, Idempotent: true, Proto: resp.RESP2}
	own, err := onNode(ctx, c, c.View().Self, call)
	if err == nil {
		err = own.Err()
	}
	if err != nil {
		return nil, err
	}
	others, err := each(otherEntryNodes(c.View()), func(n topology.Node) (endpoint.Reply, error) {
		reply, err := send(ctx, c, n.ID, call)
		if bytes.HasPrefix(reply, []byte("-ERR ")) { // the filter names a user or database that this node lacks
			reply = nil
		}
		return reply, err
	})
	return answered(slices.Insert(others, 0, own), err)
}

// skipsCaller returns the last SKIPME of a valid filter, or byDefault.
func skipsCaller(filter [][]byte, byDefault bool) bool {
	for len(filter) >= 2 {
		if _, furtherID := value.ParseInt(filter[0]); furtherID {
			filter = filter[1:]
			continue
		}
		if command.Is(filter[0], "SKIPME") {
			byDefault = command.Is(filter[1], "YES")
		}
		filter = filter[2:]
	}
	return byDefault
}

func isCaller(c *endpoint.Client) func(line []byte) bool {
	prefix := fmt.Appendf(nil, "id=%d ", c.ID())
	return func(line []byte) bool { return bytes.HasPrefix(line, prefix) }
}

func linesOf(replies ...endpoint.Reply) (lines [][]byte) {
	for _, reply := range replies {
		lines = slices.AppendSeq(lines, bytes.Lines(reply.Value().Str))
	}
	return lines
}

func listClients(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	argv := u.Commands[0].Argv
	replies, err := onEntryNodes(ctx, c, argv, onPresentNode)
	lines := linesOf(replies...)
	if skipsCaller(argv[2:], false) {
		lines = slices.DeleteFunc(lines, isCaller(c))
	}
	out.Verbatim("txt", string(bytes.Join(lines, nil)))
	return err
}

// killClients waits for an absent node, where the session of a revoked user would otherwise remain.
func killClients(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	argv := u.Commands[0].Argv
	filter, byAddress := argv[2:], len(argv) == 3
	if byAddress {
		filter = append(words("ADDR"), argv[2])
	}
	others := slices.Concat(argv[:2], words("NOT-ID", strconv.FormatInt(c.ID(), 10), "SKIPME", "YES"), filter)
	replies, err := onEntryNodes(ctx, c, others, onNode)
	if err != nil {
		return err
	}
	killed := sum(replies)
	if !skipsCaller(filter, !byAddress) {
		list := endpoint.Call{Argv: slices.Concat(argv[:1], words("LIST"), filter), AsNode: true, Idempotent: true, Proto: resp.RESP2}
		matches, err := onNode(ctx, c, c.View().Self, list)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(linesOf(matches), isCaller(c)) {
			killed++
			c.CloseAfterReply()
		}
	}
	switch {
	case !byAddress:
		out.Int(killed)
	case killed == 0:
		return resp.ErrNoSuchClient
	default:
		out.OK()
	}
	return nil
}

func unblockClient(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	replies, err := onEntryNodes(ctx, c, u.Commands[0].Argv, onPresentNode)
	out.Int(sum(replies))
	return err
}
