package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// maxOutputBytes is how much of a reply the command line shows.
const maxOutputBytes = 256 << 10

// Command describes one call, according to the node's command table.
type Command struct {
	Name      string // in lower case and before renaming, such as "get" or "config|set"
	ReadOnly  bool   // it reads keys and changes none
	Dangerous bool   // it is in the ACL category of that name
	// Protected means that the node may accept the call only from loopback, as it does with enable-debug-command local.
	Protected bool
	Keys      [][]byte
	Dist      dist.Spec // from the table entry
}

// describe returns a Command whose Dist has the traits of this call.
func (s *server) describe(args [][]byte) (Command, error) {
	call, err := s.Describe(args)
	if err != nil {
		return call, err
	}
	call.Dist.Traits = call.Dist.TraitsOf(args)
	return call, nil
}

// mayWrite includes read-only scripts, because they can run commands such as CLUSTER FORGET.
func (c Command) mayWrite() bool {
	return !c.ReadOnly && !c.Dist.Has(dist.Reports) || c.Dist.Script != 0
}

// check decides whether the console may send the call. The node then applies the user's ACL.
func (c Command) check(writes, local bool) error {
	name := strings.ToUpper(strings.ReplaceAll(c.Name, "|", " "))
	switch {
	case c.Dist.Has(dist.Session):
		return statusError{http.StatusBadRequest, name + " is not available here, because each command runs on its own connection."}
	case !writes && c.mayWrite():
		return errWritesOff
	case c.Protected && !local: // the node would see the console's address instead of the browser's
		return statusError{http.StatusForbidden, "This " + name + " command can be sent only from a browser on localhost."}
	}
	return nil
}

type commandRequest struct {
	Line      string `json:"line"` // with the quoting of redis-cli
	DB        int    `json:"db"`
	Node      string `json:"node"` // a member's id; "" for the owner of the first key, or else this node
	Confirmed bool   `json:"confirmed"`
}

type commandReply struct {
	Node    string `json:"node,omitempty"`
	Output  string `json:"output"`
	Failed  bool   `json:"failed,omitempty"`  // the output is an error reply
	Confirm bool   `json:"confirm,omitempty"` // the command is dangerous and has not run
}

// command runs one line of the command line.
func (s *server) command(r *http.Request, in commandRequest) (commandReply, error) {
	user, err := s.user(r)
	if err != nil {
		return commandReply{}, err
	}
	args, ok := resp.SplitArgs([]byte(in.Line), nil)
	if !ok || len(args) == 0 || strings.ContainsRune(in.Line, 0) {
		return commandReply{}, statusError{http.StatusBadRequest, "The line is empty, has unbalanced quotes or contains a NUL character."}
	}
	if s.Describe == nil {
		return commandReply{}, statusError{http.StatusNotFound, "This node has no command line."}
	}
	call, err := s.describe(args)
	if err != nil {
		return commandReply{Output: formatReply(resp.Value{Kind: resp.KindError, Str: []byte(err.Error())}), Failed: true}, nil
	}
	if err := call.check(s.Settings().Writes, isLocal(r)); err != nil {
		return commandReply{}, err
	}
	if call.Dangerous && !call.Dist.Has(dist.Reports) && !in.Confirmed {
		return commandReply{Confirm: true}, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), queryTimeout)
	defer cancel()
	finish := s.auditCommand(user, in.DB, call, args)
	reply, at, err := s.send(ctx, user, in, call, args)
	finish(cmp.Or(err, reply.Err()))
	if err != nil && call.mayWrite() {
		err = withUnknownOutcome(err)
	}
	if reply.Kind == resp.KindBulk && call.Dist.Has(dist.Text) {
		reply.Kind = resp.KindVerbatim
	}
	return commandReply{Node: at.Addr, Output: formatReply(reply), Failed: reply.Err() != nil}, err
}

// send returns an error reply as a value.
func (s *server) send(ctx context.Context, user credentials, in commandRequest, call Command, args [][]byte) (resp.Value, member, error) {
	argv := make([]string, len(args))
	for i, arg := range args {
		argv[i] = string(arg)
	}
	routed := in.Node == "" && len(call.Keys) > 0
	run := func(c *conn) (resp.Value, error) {
		reply, err := c.do(argv...)
		if reply.Err() != nil && (!routed || !isRedirect(err)) {
			err = nil
		}
		return reply, err
	}
	if routed {
		return visitOwner(ctx, s, user, in.DB, call.Keys[0], run)
	}
	members := s.members()
	at := slices.IndexFunc(members, func(m member) bool { return m.ID == in.Node || in.Node == "" && m.Me })
	if at < 0 {
		return resp.Value{}, member{}, statusError{http.StatusNotFound, "The selected node is not a member of the cluster."}
	}
	reply, err := visit(ctx, s, user, members[at], func(c *conn) (resp.Value, error) {
		if err := c.selectDB(in.DB); err != nil {
			return resp.Value{}, err
		}
		return run(c)
	})
	return reply, members[at], err
}

// formatReply renders a RESP2 reply in the layout of redis-cli.
func formatReply(v resp.Value) string {
	var out strings.Builder
	writeReply(&out, v, 0)
	if out.Len() > maxOutputBytes {
		return strings.ToValidUTF8(out.String()[:maxOutputBytes], "") + "\n… (the output is limited to 256 KiB)"
	}
	return out.String()
}

func writeReply(out *strings.Builder, v resp.Value, indent int) {
	text := v.Str[:min(len(v.Str), maxOutputBytes)]
	switch {
	case v.IsNull():
		out.WriteString("(nil)")
	case v.Err() != nil:
		out.WriteString("(error) " + escape(text))
	case v.Kind == resp.KindInt:
		out.WriteString("(integer) " + v.Text())
	case v.Kind == resp.KindVerbatim:
		for line := range strings.Lines(string(text)) {
			out.WriteString(escape([]byte(strings.TrimRight(line, "\r\n"))) + "\n")
		}
	case v.Kind == resp.KindBulk:
		out.WriteString(`"` + strings.ReplaceAll(escape(text), `"`, `\"`) + `"`)
	case v.Kind != resp.KindArray:
		out.WriteString(escape(text))
	case len(v.Elems) == 0:
		out.WriteString("(empty array)")
	}
	width := len(strconv.Itoa(len(v.Elems)))
	for i := 0; i < len(v.Elems) && out.Len() <= maxOutputBytes; i++ {
		if i > 0 {
			out.WriteString("\n" + strings.Repeat(" ", indent))
		}
		fmt.Fprintf(out, "%*d) ", width, i+1)
		writeReply(out, v.Elems[i], indent+width+2)
	}
}
