package scripts

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/store/slot"
)

// An endpoint client's script that declares no key gets its slot from the first key that it uses. If this node cannot serve that
// slot at once, it abandons the run, which has had no effect, and the entry node sends the script to the slot's owner.

// Advisor proposes key groups for scripts that use several slots. Its methods take the name of the script, and all keys that it needs.
// The last is outside its slot, and an empty key stands for the whole keyspace. Any goroutine may call them. They do not keep keys.
type Advisor interface {
	// ObserveScript records an access that works because there is only one shard. declared says whether the script declared the last key.
	ObserveScript(name string, keys [][]byte, declared bool)
	// AdviseScript returns a sentence to append to an error, or "".
	AdviseScript(name string, keys [][]byte) string
}

// findFirstKey notes the key that has routed an endpoint client's script.
func (s *Runner) findFirstKey(c *command.Ctx) {
	s.declared, _ = c.Cmd.KeysOf(c.Argv, s.declared[:0], false)
	s.refs = calls.RoutingKeys(s.in.Store.Groups(), c.Cmd, c.Argv, append(s.refs[:0], s.declared...))
	s.scriptArgv, s.firstKey, s.unbound = c.Argv, nil, len(s.refs) == 0
	if !s.unbound {
		s.firstKey = c.Argv[s.refs[0].Index]
	}
}

// bind gives an unbound script the slot of a call's first key, if the call has one.
func (s *Runner) bind(c *command.Ctx, cmd *command.Command, argv [][]byte, flags command.Flags) resp.Error {
	s.refs, _ = cmd.KeysOf(argv, s.refs[:0], true)
	if len(s.refs) == 0 {
		s.unbound = !calls.Writes(flags) // after PUBLISH, it cannot run again
		return ""
	}
	return s.bindTo(c, argv[s.refs[0].Index], calls.SlotOf(s.in.Store.Groups(), argv, s.refs[0]))
}

func (s *Runner) bindTo(c *command.Ctx, key []byte, at slot.Slot) resp.Error {
	s.unbound, s.firstKey = false, bytes.Clone(key)
	switch {
	case s.anyKeyAllowed() && s.lockUndeclared(c, at) && s.anyKeyAllowed():
	case !s.repeatable:
		return ""
	case !s.servesNow(at) || !s.lockUndeclared(c, at) || !s.servesNow(at): // the last check is under the stripe
		s.abandoned, s.resendTo = true, forwarding.ScriptSlotError(at)
		return resp.ErrScriptNotLocal
	}
	s.slot = int(at)
	return ""
}

// confinePattern sets c.OnlySlots if only keys of an endpoint script's own slot can match pattern. Such a call of KEYS or SCAN
// needs no other shard or stripe.
func (s *Runner) confinePattern(c *command.Ctx, pattern []byte) resp.Error {
	if len(pattern) == 0 || s.scriptArgv == nil || s.unit != nil && s.unit.Intercept != nil {
		return ""
	}
	groups := s.in.Store.Groups()
	at, ok := groups.OfPattern(pattern)
	if ok && s.unbound && s.unit == nil {
		if err := s.bindTo(c, pattern, at); err != "" {
			return err
		}
	}
	if !ok || int(at) != s.slot || !s.txn.Holds(at) || groups != s.in.Store.Groups() {
		return ""
	}
	// An open slot has keys on two shards. A transaction's hold keeps its slots closed.
	if s.unit != nil || s.host.Serves(command.RouteQuery{Slot: at, ReadOnly: true}) {
		c.OnlySlots = new(slot.SetOf(slot.Range{First: at, Last: at}))
	}
	return ""
}

// servesNow reports whether the script may use a slot without waiting. An open slot needs declared keys.
func (s *Runner) servesNow(at slot.Slot) bool {
	delayed := int(at) != s.slot && (s.in.Store.Held(at) || s.in.Barrier.Throttles().On(at) != 0) // else the barrier has admitted it
	return !delayed && !s.in.Store.Ambiguous(s.firstKey) &&
		s.host.Serves(command.RouteQuery{Slot: at, Write: !s.readOnly})
}

// outsideSlot returns the error for a call whose key is not in the script's slot.
func (s *Runner) outsideSlot(key []byte) resp.Error {
	return errScriptSlots + s.advise(key, s.declares(key))
}

// outsideKeyspace returns the error for a call that covers all slots. A group can confine KEYS or SCAN by the start of the pattern.
func (s *Runner) outsideKeyspace(cmd *command.Command, argv [][]byte) resp.Error {
	var start []byte
	if cmd.Pattern != nil {
		start = cmd.Pattern(argv)
	}
	if i := bytes.IndexAny(start, `*?[\`); i >= 0 {
		start = start[:i]
	}
	// Without a prefix, neither a key group nor a hash tag would help.
	if advice := s.advise(start, false); advice != "" && len(start) > 0 {
		return errScriptKeyspace + "." + advice
	}
	return errScriptKeyspace
}

// advise returns the advice for a script that is refused for using a key. With one shard, it records the access instead.
func (s *Runner) advise(key []byte, declared bool) resp.Error {
	works := s.unit == nil && s.anyKeyAllowed()
	if s.in.Advisor == nil || works && !s.observed.add(key, declared) {
		return ""
	}
	s.needed = append(s.neededKeys(), key)
	defer func() { s.needed = s.needed[:len(s.needed)-1] }()
	if !works {
		return resp.Error(s.in.Advisor.AdviseScript(s.rules.Name, s.needed))
	}
	s.in.Advisor.ObserveScript(s.rules.Name, s.needed, declared)
	return ""
}

// neededKeys returns the keys that decide the script's slot. Beside grouped keys, a declared value such as a number does not.
func (s *Runner) neededKeys() [][]byte {
	if len(s.needed) > 0 {
		return s.needed
	}
	s.needed = make([][]byte, 0, min(len(s.declared), maxSearchedKeys)+2)
	for _, r := range s.declared[:min(len(s.declared), maxSearchedKeys)] {
		if key := s.scriptArgv[r.Index]; !slot.IsValue(key) {
			s.needed = append(s.needed, key)
		}
	}
	if len(s.needed) == 0 && !s.unbound {
		s.needed = append(s.needed, s.firstKey) // nil if the script began by publishing
	}
	return s.needed
}

// maxSearchedKeys bounds the declared keys in a report to the advisor.
const maxSearchedKeys = 64

// declares reports whether the script has declared a key. With several shards, it can use other keys of those slots only if their
// names settle and their values are small, which one shard cannot tell.
func (s *Runner) declares(key []byte) bool {
	n := len(s.declared)
	if n == 0 {
		return false
	}
	// Most scripts pass over KEYS in either direction, which spares them the sort. A step of two passes a key in the script's own slot.
	for _, step := range [...]int{1, 0, -1, 2, -2} {
		i := (s.lastDeclared + step + 2*n) % n
		if bytes.Equal(s.scriptArgv[s.declared[i].Index], key) {
			s.lastDeclared = i
			return true
		}
	}
	if s.declaredKeys == nil {
		for _, r := range s.declared {
			s.declaredKeys = append(s.declaredKeys, s.scriptArgv[r.Index])
		}
		slices.SortFunc(s.declaredKeys, bytes.Compare)
	}
	_, found := slices.BinarySearchFunc(s.declaredKeys, key, bytes.Compare)
	return found
}
