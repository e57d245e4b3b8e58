package forwarding

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // EVALSHA names scripts by SHA-1
	"encoding/hex"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/session"
)

// This file makes sure that a request finds the scripts that its entry node knows. The receiver declines the request if it lacks one,
// and the entry node sends the scripts with the next attempt. The link keeps them for that request, because other clients can evict
// them from the cache before it runs.

// linkScripts are the scripts of a link's next or running request. Owned by the connection's event loop.
type linkScripts struct {
	checked bool // see LinkHasScripts
	used    bool // the request has started, so kept does not apply to the next one
	kept    []keptScript
}

type keptScript struct {
	digest [2 * sha1.Size]byte
	body   string
}

func (s *linkScripts) dropUsed() {
	if s.used {
		clear(s.kept)
		s.kept = s.kept[:0]
		s.used = false
	}
}

func (s *linkScripts) find(digest []byte) (body string, found bool) {
	for i := range s.kept {
		if bytes.EqualFold(s.kept[i].digest[:], digest) {
			return s.kept[i].body, true
		}
	}
	return "", false
}

// KeptScript returns the script that a call of EVALSHA names if the link has kept it, or else nil.
func (h *Hook) KeptScript(cmd *command.Command, argv [][]byte) []byte {
	if !h.IsLink() || cmd.Dist.Script != dist.ByDigest {
		return nil
	}
	if body, found := h.link.scripts.find(argv[1]); found {
		return []byte(body)
	}
	return nil
}

// keepScripts keeps the scripts that a request or its transaction calls by digest. It returns false if the node lacks one.
func (h *Hook) keepScripts(argv [][]byte) bool {
	k := h.link
	k.scripts.dropUsed()
	k.scripts.used = true
	if !h.sess.Any(session.Multi) {
		cmd, refusal := k.node.Table.Find(argv)
		return refusal != "" || k.keepScript(cmd, argv)
	}
	for _, queued := range h.sess.Queue() {
		if !k.keepScript(queued.Cmd.(*command.Command), queued.Argv) {
			return false
		}
	}
	return true
}

func (k *inboundLink) keepScript(cmd *command.Command, argv [][]byte) bool {
	if cmd.Dist.Script != dist.ByDigest {
		return true
	}
	if _, found := k.scripts.find(argv[1]); found {
		return true
	}
	body, cached := k.node.Script(argv[1])
	if cached {
		script := keptScript{body: body}
		copy(script.digest[:], argv[1])
		k.scripts.kept = append(k.scripts.kept, script)
	}
	return cached
}

// loadForLink runs SCRIPT LOAD, and keeps the script for the next request even if the cache has no room for it.
func (h *Hook) loadForLink(p Path, body []byte) {
	account, mark := h.sess.Account(), h.conn.Out.Len()
	context, declined := h.context, h.declined
	h.context = LinkContext{}
	h.sess.SetAccount(NodeAccount)
	h.serveOrDecline(p, [][]byte{[]byte("SCRIPT"), []byte("LOAD"), body})
	calls.DiscardReply(&h.conn.Out, mark)
	h.sess.SetAccount(account)
	h.context, h.declined = context, declined
	k := h.link
	k.mark = markNone // LinkEvictable applies to one script
	script := keptScript{body: string(body)}
	sum := sha1.Sum(body) //nolint:gosec // as above
	hex.Encode(script.digest[:], sum[:])
	k.scripts.dropUsed()
	k.scripts.kept = append(k.scripts.kept, script)
}
