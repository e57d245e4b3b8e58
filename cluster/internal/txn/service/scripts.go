package service

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // EVALSHA names scripts by SHA-1
	"encoding/hex"
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/txn"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// scriptCall says how a call refers to a script.
type scriptCall uint8

const (
	noScript   scriptCall = iota
	byText                // EVAL
	byDigest              // EVALSHA
	byFunction            // FCALL
	byPattern             // SORT with a pattern is not a script, but also checks permissions while it runs
)

// classify returns how c refers to a script, and the digest or function name in lower case.
func (s *Service) classify(c txn.Call) (_ scriptCall, name string) {
	cmd, refusal := s.disp.Table().Find(c.Argv)
	switch {
	case refusal != "":
		return noScript, ""
	case cmd.Flags&command.RunsScript != 0:
	case cmd.FlagsOf(c.Argv)&command.WholeDB != 0:
		return byPattern, ""
	default:
		return noScript, ""
	}
	switch cmd.Name {
	case "EVALSHA", "EVALSHA_RO":
		return byDigest, string(bytes.ToLower(c.Argv[1]))
	case "FCALL", "FCALL_RO":
		return byFunction, string(bytes.ToLower(c.Argv[1]))
	}
	return byText, ""
}

// pinScripts returns the environment of the scripts among l.Checks, or nil if none needs one. REQUIRES: they have just been admitted.
func (t *term) pinScripts(l *txn.Lock) (env *txn.ScriptEnv) {
	var sent map[string][]byte
	for _, c := range l.Checks {
		kind, name := t.s.classify(c)
		if kind != noScript && env == nil {
			env = &txn.ScriptEnv{
				Scripts: map[string][]byte{}, Libraries: map[string][]byte{}, User: []byte(l.User), Permissions: []byte(t.exec.Permissions()),
			}
			sent = byDigests(l.Scripts)
		}
		switch {
		case kind == byDigest && sent[name] != nil:
			env.Scripts[name] = sent[name]
		case kind == byDigest && env.Scripts[name] == nil:
			if code := t.s.node.Script(name); code != nil {
				env.Scripts[name] = code
			}
		case kind == byFunction && env.Libraries[name] == nil:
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
	switch kind, name := s.classify(c); kind {
	case byDigest:
		return env.Scripts[name]
	case byFunction:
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
	if env != nil && slices.ContainsFunc(calls, t.s.runsScript) {
		t.exec.BeginScripts(nowMs, slots)
	} else {
		t.exec.Begin(nowMs, slots)
	}
}

func (s *Service) runsScript(c txn.Call) bool {
	kind, _ := s.classify(c)
	return kind != noScript && kind != byPattern
}
