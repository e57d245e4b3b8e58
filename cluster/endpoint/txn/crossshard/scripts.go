package crossshard

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // EVALSHA names scripts by SHA-1
	"encoding/hex"
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/slot"
)

// classify returns how c refers to a script, if it runs one, and the digest or function name in lower case. needsEnv is also set for
// SORT with a pattern, which checks permissions while it runs, as a script does.
func (s *Service) classify(c txn.Call) (_ dist.Script, name string, needsEnv bool) {
	switch cmd, refusal := s.disp.Table().Find(c.Argv); {
	case refusal != "":
		return 0, "", false
	case cmd.Flags&command.RunsScript == 0:
		return 0, "", cmd.FlagsOf(c.Argv)&command.WholeDB != 0
	case cmd.Dist.Script == dist.ByText:
		return dist.ByText, "", true
	default:
		return cmd.Dist.Script, string(bytes.ToLower(c.Argv[1])), true
	}
}

// pinScripts captures the code and the user's permissions for the scripts among l.Checks, so that later changes to
// either cannot make a prepared unit fail. It returns nil if no command needs them. REQUIRES: t.exec has just admitted
// l.Checks.
func (t *term) pinScripts(l *txn.Lock) (env *txn.ScriptEnv) {
	var sent map[string][]byte
	for _, c := range l.Checks {
		kind, name, needsEnv := t.s.classify(c)
		if needsEnv && env == nil {
			env = &txn.ScriptEnv{
				Scripts: map[string][]byte{}, Libraries: map[string][]byte{}, User: []byte(l.User), Permissions: []byte(t.exec.Permissions()),
				Reader: l.Reader,
			}
			sent = byDigests(l.Scripts)
		}
		switch {
		case kind == dist.ByDigest && sent[name] != nil:
			env.Scripts[name] = sent[name]
		case kind == dist.ByDigest && env.Scripts[name] == nil:
			if code := t.s.node.Script(name); code != nil {
				env.Scripts[name] = code
			}
		case kind == dist.ByFunction && env.Libraries[name] == nil:
			if code := t.s.node.Library(name); code != nil {
				env.Libraries[name] = code
			}
		}
	}
	return env
}

func byDigests(scripts [][]byte) map[string][]byte {
	all := make(map[string][]byte, len(scripts))
	for _, code := range scripts {
		digest := sha1.Sum(code) //nolint:gosec // as above
		all[hex.EncodeToString(digest[:])] = code
	}
	return all
}

// codeOf returns the code that env has for c, or nil. env may be nil.
func (s *Service) codeOf(c txn.Call, env *txn.ScriptEnv) []byte {
	if env == nil {
		return nil
	}
	switch kind, name, _ := s.classify(c); kind {
	case dist.ByDigest:
		return env.Scripts[name]
	case dist.ByFunction:
		return env.Libraries[name]
	default:
		return nil
	}
}

// begin locks the stripes of slots in order to run calls. env may be nil.
func (t *term) begin(nowMs int64, slots []slot.Slot, calls []txn.Call, env *txn.ScriptEnv) {
	if env == nil {
		t.exec.SetCaller("", "")
	} else {
		t.exec.SetCaller(string(env.User), string(env.Permissions))
	}
	t.exec.ServeReader(env != nil && env.Reader)
	if env != nil && slices.ContainsFunc(calls, t.s.runsScript) {
		t.exec.BeginScripts(nowMs, slots)
	} else {
		t.exec.Begin(nowMs, slots)
	}
}

func (s *Service) runsScript(c txn.Call) bool {
	kind, _, _ := s.classify(c)
	return kind != 0
}

func mayPublish(cmd *command.Command) bool {
	return cmd.Flags&(command.RunsScript|command.PubSub) != 0
}

func (s *Service) mayPublish(c txn.Call) bool {
	cmd, refusal := s.disp.Table().Find(c.Argv)
	return refusal == "" && mayPublish(cmd)
}
