// Package calls has the stateless helpers that the request path and its components apply to a call: its arguments, keys and reply.
package calls

import (
	"bytes"
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// CloneArgv copies a call into one buffer.
func CloneArgv(argv [][]byte) [][]byte {
	buf, own := bytes.Join(argv, nil), make([][]byte, len(argv))
	for i, word := range argv {
		own[i], buf = buf[:len(word):len(word)], buf[len(word):]
	}
	return own
}

// Writes reports whether a command may change the data or the journal.
func Writes(flags command.Flags) bool { return flags&(command.Write|command.MayReplicate) != 0 }

// SlotOf returns the slot of an argument. Groups apply to keys, but not to shard channels or scan cursors.
func SlotOf(g *slot.Groups, argv [][]byte, r command.KeyRef) slot.Slot {
	if r.Access&command.NotKey != 0 {
		g = nil
	}
	return g.Of(argv[r.Index])
}

// RoutingKeys reduces the keys of an endpoint client's command to those that decide where it runs. Libraries also pass timestamps,
// ids and empty strings as the keys of a script. Those do not count beside grouped keys, nor does a lone empty key. Any other key
// counts, because the script would fail on it after its earlier writes.
func RoutingKeys(g *slot.Groups, cmd *command.Command, argv [][]byte, refs []command.KeyRef) []command.KeyRef {
	if cmd.Flags&command.RunsScript == 0 {
		return refs
	}
	if len(refs) == 1 && len(argv[refs[0].Index]) == 0 {
		return refs[:0]
	}
	ungrouped := func(r command.KeyRef) bool {
		_, ok := g.Match(argv[r.Index])
		return !ok
	}
	values := 0
	for _, r := range refs {
		if ungrouped(r) {
			values++
			if !slot.IsValue(argv[r.Index]) {
				return refs
			}
		}
	}
	if values == 0 || values == len(refs) {
		return refs
	}
	return slices.DeleteFunc(refs, ungrouped)
}

// DiscardReply removes the reply that starts at mark. A discarded reply does not count toward the output limit.
func DiscardReply(out *resp.Writer, mark int) {
	out.SetOverflowed(false)
	out.Truncate(mark)
}

// KeptReply is how much memory for replies a worker keeps between calls.
const KeptReply = 64 << 10

// The backoff of work that polls, because nothing signals what it waits for.
const (
	MinBackoff = 10 * time.Microsecond
	MaxBackoff = time.Millisecond
)

// RetryLater passes f to post after MaxBackoff.
func RetryLater(post func(f func()), f func()) { time.AfterFunc(MaxBackoff, func() { post(f) }) }

// Trim frees a scratch slice that an unusually large request has grown.
func Trim[T any](scratch *[]T) {
	if cap(*scratch) > KeptScratch {
		*scratch = nil
	}
}

// KeptScratch is the number of elements that a worker's scratch slices keep from one tick to the next.
const KeptScratch = 2048

// Denial returns the error for a call that the ACL rules of u refuse.
func Denial(u *acl.User, cmd *command.Command, why acl.Reason) resp.Error {
	switch why {
	case acl.DeniedDatabase:
		return "NOPERM No permissions to access database"
	case acl.DeniedKey:
		return resp.ErrNoPermKey
	case acl.DeniedChannel:
		return resp.ErrNoPermChannel
	}
	return resp.ErrNoPermCommand(u.Name, cmd.LowerName())
}
