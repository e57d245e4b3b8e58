package plan

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/store/slot"
)

const errScriptTime resp.Error = "ERR A script across slots ran for more than 5 seconds, and was stopped without effect"

func errUndeclared(key string) resp.Error {
	return resp.Errorf("%s. A script across slots may use only its declared keys and others in their slots, and %.100q is not one. It had no effect",
		resp.ErrCrossSlot, key)
}

// scratchFactor times the size limit bounds a scratch store, which holds the operands, the arguments and the results.
const scratchFactor = 4

// Caller is what a script that runs on the entry node needs of that node.
type Caller interface {
	// Account returns the client's permissions. They do not change afterwards.
	Account() *acl.Account
	// Subscribers returns the reply that PUBLISH or SPUBLISH would give.
	Subscribers(channel []byte, sharded bool) int
}

// sandbox runs commands once in a scratch store on the entry node; see compute.go. The attempt may still abort, so the
// sandbox records keyspace events and published messages. The owners publish them when they apply the writes.
type sandbox struct {
	*copies
	*scratch

	script    Command          // that is running
	declared  map[keyName]bool // by the running script
	slots     slot.Set         // of the declared keys
	firstSlot slot.Slot        // of the running script
	messages  []txn.Op         // of the running script

	events  map[keyName][][]byte // as the arguments of RESTORE ... EVENTS
	size    int64                // of all that will be written
	failure resp.Error           // the first

	trial      bool // a script has used a key that has no copy; see derived.go
	trialCalls int
}

func (x *sandbox) fail(err resp.Error) { x.failure = cmp.Or(x.failure, err) }

// spend counts words that will be sent to an owner, and reports whether the run may continue.
func (x *sandbox) spend(words ...[]byte) bool {
	x.size += txn.Size([]txn.Call{{Argv: words}}) + wordBytes
	if x.size > x.maxBytes {
		x.fail(ErrTooLarge)
	}
	return x.failure == ""
}

func (x *sandbox) checkMemory() {
	if x.exec.Txn().UsedBytes() > scratchKeptBytes+scratchFactor*x.maxBytes {
		x.fail(ErrTooLarge)
	}
}

func (x *sandbox) run(nowMs int64) (outcomes []outcome) {
	x.recorder.box = x
	x.disp.SetFeatureLevel(x.request.level()) // the owners store the results unchecked
	x.exec.AssumeFull(x.request.Full)
	x.exec.ServeReader(x.request.Reader)
	x.exec.ChargeScripts(x.request.derived.spent)
	x.exec.BeginScripts(nowMs, onlyStripe)
	defer func() {
		x.exec.End()
		x.exec.Sandbox(nil, nil)
		x.recorder.box = nil
	}()
	room := readFactor * x.maxBytes
	for _, c := range x.commands {
		var code []byte
		x.messages = nil
		if c.runsScript() {
			code = x.beginScript(c)
		}
		reply := x.exec.Call(c.DB, x.request.Proto, c.Argv, code, true, int(room)+1)
		room -= int64(len(reply))
		if x.exec.TimedOut() {
			x.timeout = x.timeoutError()
			x.fail(x.timeout)
		} else if reply == nil || room < 0 {
			x.fail(ErrReplyTooLarge)
		}
		x.checkMemory()
		if x.failure != "" {
			return nil
		}
		outcomes = append(outcomes, outcome{reply, x.messages})
	}
	return outcomes
}

// beginScript confines c to its keys. It returns the code of EVALSHA if the request has it.
func (x *sandbox) beginScript(c Command) []byte {
	x.script = c
	x.declared, x.slots, x.firstSlot = map[keyName]bool{}, c.declaredSlots(), c.slot(keysOf(c)[0])
	x.eachKey(c, func(name keyName, _ command.KeyRef) { x.declared[name] = true })
	x.exec.Sandbox(x.request.Caller.Account(), x.intercept)
	for _, code := range x.request.Scripts {
		if bytes.EqualFold([]byte(lua.Digest(code)), c.Argv[1]) {
			return code
		}
	}
	return nil
}

// scriptAdvice names the group that would let the running script run in place.
func (x *sandbox) scriptAdvice() resp.Error {
	if x.trial || !x.script.spans(keysOf(x.script)) {
		return ""
	}
	return x.request.advice(x.script)
}

// intercept sees each permitted call of a script. A refusal fails the request even if the script catches it.
func (x *sandbox) intercept(db int, cmd *command.Command, argv [][]byte) []byte {
	c := Command{Cmd: cmd, Argv: argv, DB: db, groups: x.request.Groups}
	x.countTrialCall()
	if !dispatch.Executable(cmd) || c.usesWholeSlot() || c.sortsByPattern() {
		x.fail(resp.Errorf("%s. A script across slots cannot make this call of '%s'. It had no effect", resp.ErrCrossSlot, cmd.LowerName()) +
			x.scriptAdvice())
	}
	at := x.firstSlot
	x.eachKey(c, func(name keyName, ref command.KeyRef) {
		at = c.slot(ref)
		x.useKey(c, name, ref)
	})
	publishes := cmd.Flags&command.PubSub != 0
	x.checkMemory()
	switch {
	case x.failure != "" || publishes && !x.spend(argv...):
		return errorReply(x.failure)
	case publishes:
		own := slices.Clone(argv)
		for i := range own {
			own[i] = bytes.Clone(own[i])
		}
		x.messages = append(x.messages, txn.Op{Call: txn.Call{DB: db, Argv: own}, Slot: at, Write: true})
		return header(':', x.request.Caller.Subscribers(argv[1], cmd.HasKeys()))
	}
	return nil
}

// recorder is the dispatch.Broadcaster of a scratch store.
type recorder struct{ box *sandbox } // nil while keys are loaded or dumped

// maxDenials bounds the denials that one request reports, because a script can catch each of them and go on.
const maxDenials = 16

// denied keeps a denial for the entry node's logs. An attempt that runs again repeats it, and a trial may not make the same calls as the real run.
func (r *recorder) denied(call dispatch.DeniedCall) {
	if r.box == nil || r.box.trial {
		return
	}
	request := r.box.request
	known := slices.ContainsFunc(request.Denied, func(other dispatch.DeniedCall) bool { return other.Denial == call.Denial })
	if known || len(request.Denied) == maxDenials {
		return
	}
	call.Argv = slices.Clone(call.Argv)
	for i, word := range call.Argv {
		const loggedBytes = 512 // more than the audit log shows of a word
		call.Argv[i] = bytes.Clone(word[:min(len(word), loggedBytes)])
	}
	request.Denied = append(request.Denied, call)
}

func (r *recorder) Wants() command.EventClass {
	if r.box == nil {
		return 0
	}
	return ^(command.EventMiss | command.EventTypeChanged) // the owner derives these
}

func (r *recorder) Keyspace(_ any, class command.EventClass, event string, db int, key []byte) {
	name, words := keyName{db, string(key)}, [][]byte{decimal(int64(class)), []byte(event), decimal(0)}
	if r.box.spend(words...) {
		r.box.events[name] = append(r.box.events[name], words...)
	}
}

func (*recorder) Congested() func(func()) { return nil }

func (r *recorder) Fields(_ any, _ string, db int, key []byte, fields [][]byte) {
	if name := (keyName{db, string(key)}); r.box.spend(fields...) {
		words := r.box.events[name]
		words[len(words)-1] = decimal(int64(len(fields)))
		r.box.events[name] = append(words, fields...)
	}
}
