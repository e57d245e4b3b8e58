package plan

import (
	"bytes"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// This file plans commands that need the values of several slots in one place, such as ZUNIONSTORE or a script. They
// "run on copies": the entry node fetches their keys into a private scratch store, runs the commands there, and writes
// the changed keys back to their owners. The slots are held meanwhile, so no other client can change the keys. If a
// hold times out, the attempt aborts.

type keyName struct {
	db  int
	key string
}

// operand is a key of the commands that run on copies.
type operand struct {
	db            int
	key           []byte
	slot          slot.Slot
	copied        bool // otherwise the commands only ask whether it exists
	written       bool
	grows         bool // it may receive data
	probe         int  // index of its first probe
	blessingProbe int  // index; only if Request.knowsBless
}

// write returns a write of the operand. The first of args is its key.
func (o *operand) write(name string, args ...[]byte) txn.Op {
	return txn.Op{Call: txn.Call{DB: o.db, Argv: append([][]byte{[]byte(name)}, args...)}, Slot: o.slot, Write: true}
}

// copies are commands that run on the same scratch store.
type copies struct {
	*builder
	commands []Command
	operands []*operand
	byName   map[keyName]*operand
	timeout  resp.Error // of an earlier attempt, whose holds have therefore expired
}

// outcome is the result of one command on copies.
type outcome struct {
	reply    []byte
	messages []txn.Op // that a script has published
}

// compute plans a single command, such as RENAME, ZUNIONSTORE or EVAL.
func (b *builder) compute(c Command) {
	cp := b.copyKeys(c)
	b.planned(c, func(probed [][]byte) ([]txn.Op, merge) {
		writes, outcomes, failure := cp.evaluate(probed)
		if failure != "" {
			return nil, fixed(errorReply(failure))
		}
		return append(writes, outcomes[0].messages...), fixed(outcomes[0].reply)
	})
}

// copyKeys adds the probes that fetch the keys of commands.
func (b *builder) copyKeys(commands ...Command) *copies {
	cp, u := &copies{builder: b, commands: commands, byName: map[keyName]*operand{}}, &b.plan.Unit
	for _, c := range commands {
		b.eachKey(c, func(name keyName, ref command.KeyRef) {
			o := cp.byName[name]
			if o == nil {
				o = &operand{db: name.db, key: c.Argv[ref.Index], slot: c.slot(ref)}
				cp.byName[name], cp.operands = o, append(cp.operands, o)
			}
			writes := (c.Cmd.Flags&command.Write != 0 || c.runsScript()) && ref.Access&command.RO == 0
			o.copied = o.copied || !overwrites(c.Cmd, ref)
			o.written, o.grows = o.written || writes, o.grows || writes && ref.Access&command.Delete == 0
		})
	}
	cp.addLinked()
	cp.addDerived()
	for _, o := range cp.operands {
		if o.grows {
			u.Grows = append(u.Grows, o.slot)
		}
		if b.request.knowsBless() {
			o.blessingProbe = len(u.Ops)
			u.Ops = append(u.Ops, txn.Op{Call: txn.Call{DB: o.db, Argv: blessWords("CHECK", o.key)}, Slot: o.slot, Write: o.written})
		}
		if !o.copied {
			o.probe = b.probe(o.db, o.written, "EXISTS", o.key)
			continue
		}
		o.probe = b.probe(o.db, o.written, "DUMP", o.key)
		b.probe(o.db, o.written, "PEXPIRETIME", o.key)
		u.Operands = append(u.Operands, txn.Op{Call: txn.Call{DB: o.db, Argv: [][]byte{o.key}}, Slot: o.slot})
	}
	return cp
}

// eachKey visits the keys of c in their databases. The key of MOVE is in two.
func (b *builder) eachKey(c Command, visit func(keyName, command.KeyRef)) {
	keys := keysOf(c)
	other, crosses := command.Selection{DB: c.DB, Databases: b.scratch.databases}.Destination(c.Cmd, c.Argv)
	for i, ref := range keys {
		key, isTarget := string(c.Argv[ref.Index]), crosses && i == len(keys)-1
		if !isTarget || i == 0 {
			visit(keyName{c.DB, key}, ref)
		}
		if isTarget {
			visit(keyName{other, key}, ref)
		}
	}
}

// overwrites reports whether a command is known to replace or delete a key without reading its value.
func overwrites(cmd *command.Command, key command.KeyRef) bool {
	switch cmd.Group {
	case command.Generic, command.Set, command.SortedSet, command.Bitmap, command.Geo:
		return key.Access&command.OW != 0 || cmd.Dist.Has(dist.ReplacesFirstKey) && key.Index == 1 ||
			cmd.Dist.Split == dist.SumByKey && key.Access&command.Delete != 0
	}
	return false
}

// evaluate runs the commands. After a failure, the request must have no effect.
func (cp *copies) evaluate(probed [][]byte) (writes []txn.Op, outcomes []outcome, failure resp.Error) {
	if cp.timeout != "" {
		return nil, nil, cp.timeout
	}
	cp.request.CopiedBytes, cp.request.LackedCopies = 0, false
	for _, o := range cp.operands {
		cp.request.CopiedBytes += int64(len(probed[o.probe]))
	}
	failed := cp.scratch.use(func(s *scratch) []byte {
		began := time.Now()
		before, failed := cp.load(s, probed)
		if failed != nil {
			return failed
		}
		cp.request.LackedCopies = cp.findLinked(s)
		if cp.request.LackedCopies {
			failure = resp.ErrTryAgain
			return nil
		}
		box := &sandbox{copies: cp, scratch: s, events: map[keyName][][]byte{}}
		outcomes = box.run(cp.clock(probed))
		switch {
		case cp.timeout != "":
			box.failure = cp.timeout
		case box.trial:
			cp.request.derived.spent += time.Since(began)
			cp.request.LackedCopies, box.failure = true, resp.ErrTryAgain
		case box.failure == "":
			writes = box.changes(before)
		}
		failure = box.failure
		return nil
	})
	if failed != nil {
		failure = resp.Error(bytes.TrimSpace(failed[1:]))
	}
	return writes, outcomes, failure
}

// load fills s. It returns the state of each written operand, or an error reply.
func (cp *copies) load(s *scratch, probed [][]byte) (before []keyState, failure []byte) {
	before = make([]keyState, len(cp.operands))
	for i, o := range cp.operands {
		switch found := probed[o.probe]; {
		case isError(found):
			failure = found
		case o.copied && !IsNull(found):
			failure = s.do(o.db, stateOf(found, probed[o.probe+1]).restore(o).Argv...)
		case !o.copied && number(found) > 0:
			failure = s.do(o.db, []byte("SET"), o.key, cp.scratch.placeholder)
		}
		if isError(failure) {
			return nil, failure
		}
		if cp.request.knowsBless() && number(probed[o.blessingProbe]) == 1 {
			s.do(o.db, append(blessWords("SET", o.key), []byte("NO-EVICT"))...)
		}
		if o.written {
			before[i] = s.state(o)
		}
	}
	return before, nil
}

// clock returns the time at which the commands run. Only the owner decides that a key has expired, so the time precedes the expiry
// of every copy.
func (cp *copies) clock(probed [][]byte) int64 {
	if !cp.request.Multi && !cp.commands[0].runsScript() { // no other command with several keys reads the clock
		return beforeAnyExpiry
	}
	nowMs := time.Now().UnixMilli()
	for _, o := range cp.operands {
		if o.copied && number(probed[o.probe+1]) > 0 {
			nowMs = min(nowMs, number(probed[o.probe+1])-1)
		}
	}
	return nowMs
}

// keyState is a key's value as DUMP returns it, and its expiry time or 0. The payload of a missing key is empty.
type keyState struct {
	payload  []byte
	expireAt int64
	blessed  bool // only set by scratch.state
}

// knowsBless reports whether all members know BLESS, so that the copy of a key must have its flag.
func (r *Request) knowsBless() bool { return r.Level == 0 || r.Level >= feature.Release012 }

func blessWords(subcommand string, key []byte) [][]byte {
	return [][]byte{[]byte("BLESS"), []byte(subcommand), key}
}

// stateOf takes the replies to DUMP and PEXPIRETIME.
func stateOf(dump, expireAt []byte) keyState {
	return keyState{payload: bulk(dump), expireAt: max(number(expireAt), 0)}
}

func (s *scratch) state(o *operand) keyState {
	k := stateOf(s.do(o.db, []byte("DUMP"), o.key), s.do(o.db, []byte("PEXPIRETIME"), o.key))
	k.blessed = number(s.do(o.db, blessWords("CHECK", o.key)...)) == 1
	return k
}

// restore returns the write that gives o this state on any release.
func (k keyState) restore(o *operand) txn.Op {
	if len(k.payload) == 0 {
		return o.write("DEL", o.key)
	}
	return o.write("RESTORE", o.key, decimal(k.expireAt), k.payload, []byte("REPLACE"), []byte("ABSTTL"))
}

// changes returns the writes that give the owners' keys the state of the copies.
func (x *sandbox) changes(before []keyState) (writes []txn.Op) {
	for i, o := range x.operands {
		if !o.written {
			continue
		}
		after, events := x.state(o), x.events[keyName{o.db, string(o.key)}]
		if after.blessed != before[i].blessed {
			change := "unbless"
			if after.blessed {
				change = "bless"
			}
			events = append([][]byte{decimal(0), []byte(change), decimal(0)}, events...)
		}
		if len(events) == 0 && after.expireAt == before[i].expireAt && bytes.Equal(after.payload, before[i].payload) {
			continue
		}
		if x.request.level() < feature.Release012 && rdb.PayloadModule(after.payload) == value.Suggestions.String() {
			x.fail(command.ErrFeatureLevel) // the key is from before a rollback, and its new owner may not know the type
			return nil
		}
		write := o.write("RESTORE", slices.Concat([][]byte{o.key, decimal(after.expireAt), after.payload, []byte("EVENTS")}, events)...)
		write.Receives = len(after.payload) > 0
		writes = append(writes, write)
		if !x.spend(o.key, after.payload) {
			return nil
		}
	}
	return writes
}
