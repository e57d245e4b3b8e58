package clustermode

import (
	"context"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/node/internal/overlay"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// This file makes the client port's changes of shared users and passwords last.

const (
	errSharedCredentialInMulti resp.Error = "ERR A shared user or password cannot be changed in a transaction on the client port; send the command on its own"
	errCannotAwaitQuorum       resp.Error = "INDOUBT A client without a connection cannot wait until the cluster has stored the change"
)

// ShareCredentials extends the subcommands of the ACL or the server family that can change a shared user or password.
func (c Commands) ShareCredentials(family []command.Command) []command.Command {
	if c.shared == nil {
		return family
	}
	for _, container := range family {
		for i := range container.Sub {
			if sub := &container.Sub[i]; sub.Dist.Place == dist.SharedState {
				local := sub.Run
				sub.Run = func(ctx *command.Ctx) { c.shared.changeCredentials(ctx, local) }
			}
		}
	}
	return family
}

// changeCredentials runs a command on this node, so that a revocation takes effect even without a quorum. It then repeats the part
// that concerns shared items on the shared state, which would otherwise undo it.
func (s *sharedState) changeCredentials(c *command.Ctx, local func(*command.Ctx)) {
	state := s.status().State
	call, isShared := s.overlay.SharedPart(state, overlay.Call{Cmd: c.Cmd, Argv: c.Argv})
	if !isShared {
		local(c)
		return
	}
	if c.Nested > 0 { // EXEC cannot wait for a quorum
		c.Redact(2, len(c.Argv))
		c.Fail(errSharedCredentialInMulti)
		return
	}
	call = s.overlay.Begin(call)
	approve, proto, mark := s.approval(c), c.Out.Proto, c.Out.Len()
	edit := func(d *shared.Draft) []byte {
		reply := resp.NewWriter(nil, proto)
		s.overlay.Edit(d, call, reply)
		return reply.Bytes()
	}
	local(c)
	// A command can fail here and still be valid: after an attempt without a quorum, only the state has the password to remove.
	failure, onlyShared := c.Err, len(call.Argv) == len(c.Argv)
	if failure != "" && (!onlyShared || isError(edit(state.Edit()))) {
		return
	}
	localReply := slices.Clone(c.Out.From(mark))
	c.Out.Truncate(mark)
	c.Err = ""
	ticket := c.Park(command.Park{TimedOut: func(w *resp.Writer) { w.Error(errCannotAwaitQuorum) }})
	s.Spawn(func() {
		var reply []byte
		refusal := approve(context.Background())
		if refusal == "" {
			reply, refusal = s.change(context.Background(), edit)
		}
		ticket.Finish(func(w *resp.Writer) {
			switch {
			case refusal != "" && failure == "":
				w.Error(notShared(refusal))
			case refusal != "":
				w.Error(refusal)
			case failure != "" || isError(reply):
				w.Raw(reply)
			default:
				w.Raw(localReply) // ACL DELUSER also counts the users that are not shared
			}
		})
	})
}

func isError(reply []byte) bool { return len(reply) > 0 && reply[0] == '-' }

// notShared returns the error for a change that is in effect on this node, but that the cluster has not confirmed.
func notShared(refusal resp.Error) resp.Error {
	switch {
	case strings.HasPrefix(string(refusal), storedWithProblem):
		return refusal
	case refusal.Code() == "INDOUBT":
		return resp.Errorf("INDOUBT The change is in effect on this node, but may not last; repeat it. Cause: %s", refusal)
	}
	return resp.Errorf("ERR The change is in effect on this node, but will not last, because the cluster has not stored it; repeat it. Cause: %s", refusal)
}
