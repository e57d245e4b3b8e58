package proc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// Send runs commands on a new connection and returns one reply for each. A missing reply becomes an
// error reply that begins with IOERR. The timeouts of opts default to Patience.
func Send(addr string, opts client.Options, commands ...[]string) (replies []resp.Value) {
	if opts.Timeout == 0 {
		opts.Timeout, opts.IOTimeout = Patience, cmp.Or(opts.IOTimeout, Patience)
	}
	conn, err := client.Dial(context.Background(), addr, opts)
	if err == nil {
		defer conn.Close()
		replies, err = conn.Pipeline(commands)
	}
	failure := fmt.Append(nil, "IOERR ", err)
	if refusal, ok := errors.AsType[resp.Error](err); ok { // of AUTH or SELECT
		failure = []byte(refusal)
	}
	for len(replies) < len(commands) {
		replies = append(replies, resp.Value{Kind: resp.KindError, Str: failure})
	}
	return replies
}

// Text renders a reply: an error as "-ERR ...", a null as "(nil)", and an aggregate as "[a b]".
func Text(v resp.Value) string {
	switch v.Kind {
	case resp.KindError, resp.KindBulkError:
		return "-" + string(v.Str)
	case resp.KindNull:
		return "(nil)"
	case resp.KindArray, resp.KindMap, resp.KindSet, resp.KindPush:
		elems := make([]string, len(v.Elems))
		for i, e := range v.Elems {
			elems[i] = Text(e)
		}
		return "[" + strings.Join(elems, " ") + "]"
	default:
		return v.Text()
	}
}

// Field returns the value of the line "name:value" in text, or "".
func Field(text, name string) string {
	for line := range strings.Lines(text) {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// Words formats the arguments of a command. A []string contributes one word per element.
func Words(args ...any) (words []string) {
	for _, arg := range args {
		switch arg := arg.(type) {
		case []string:
			words = append(words, arg...)
		case []byte:
			words = append(words, string(arg))
		default:
			words = append(words, fmt.Sprint(arg))
		}
	}
	return words
}

func (n *Node) options() client.Options {
	opts := n.Client
	opts.Timeout, opts.IOTimeout = n.Patience, n.Patience
	return opts
}

// Dial opens a connection that is closed when the test ends.
func (n *Node) Dial() *client.Client {
	n.T.Helper()
	conn, err := client.Dial(context.Background(), n.Addr(), n.options())
	require.NoError(n.T, err)
	n.T.Cleanup(func() { _ = conn.Close() })
	return conn
}

// Send is the function Send for this node.
func (n *Node) Send(commands ...[]string) []resp.Value {
	return Send(n.Addr(), n.options(), commands...)
}

// Reply runs one command on a new connection. See Words for the arguments and Send for errors.
func (n *Node) Reply(args ...any) resp.Value { return n.Send(Words(args...))[0] }

// Do is Reply rendered by Text.
func (n *Node) Do(args ...any) string { return Text(n.Reply(args...)) }

// DoIn is Do in another database.
func (n *Node) DoIn(db int, args ...any) string {
	opts := n.options()
	opts.DB = db
	return Text(Send(n.Addr(), opts, Words(args...))[0])
}

// MustReply is Reply for a command that has to succeed.
func (n *Node) MustReply(args ...any) resp.Value {
	n.T.Helper()
	return n.requireSuccess(n.Reply(args...), args)
}

// Must is Do for a command that has to succeed.
func (n *Node) Must(args ...any) string {
	n.T.Helper()
	return Text(n.MustReply(args...))
}

// MustRetry is Must, but repeats the command while the node replies TRYAGAIN or LOADING.
func (n *Node) MustRetry(args ...any) string {
	n.T.Helper()
	var reply resp.Value
	Poll(n.Patience, func() bool {
		reply = n.Reply(args...)
		return !strings.HasPrefix(Text(reply), "-TRYAGAIN") && !strings.HasPrefix(Text(reply), "-LOADING")
	})
	return Text(n.requireSuccess(reply, args))
}

func (n *Node) requireSuccess(reply resp.Value, args []any) resp.Value {
	n.T.Helper()
	if err := reply.Err(); err != nil {
		n.T.Fatalf("%.200s on %s: %v\n%s", strings.Join(Words(args...), " "), n.Addr(), err, n.cluster.Describe())
	}
	return reply
}
