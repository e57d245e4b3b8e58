package plan

import (
	"github.com/sextantdb/sextant/cluster/internal/endpoint/txn"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch"
)

const guardCommand = "TYPE"

// IsGuard reports whether c has the form of a guard's read, which takes constant time.
func IsGuard(c txn.Call) bool { return string(c.Argv[0]) == guardCommand }

// Batchable reports whether r, whose plan is p, may share a transaction with the requests of other clients, and with which guards.
func (p *Plan) Batchable(r *Request) (guards []txn.Guard, ok bool) {
	if u := &p.Unit; u.Plan != nil || len(u.Watched) > 0 || len(u.Ops) == 0 || !txn.Batchable(u) {
		return nil, false
	}
	for _, c := range r.Commands {
		const relevant = command.Write | command.Blocking | command.RunsScript | command.WholeDB
		if dispatch.UnitFlags(c.Cmd, c.Argv)&relevant != command.Write || !dispatch.Executable(c.Cmd) || c.DB != r.Commands[0].DB {
			return nil, false
		}
		typeReply, known := wakes(c.Cmd)
		if !known {
			return nil, false
		}
		if typeReply == "" {
			continue
		}
		for _, key := range keysOf(c) {
			read := txn.Call{DB: c.DB, Argv: [][]byte{[]byte(guardCommand), c.Argv[key.Index]}}
			guards = append(guards, txn.Guard{Read: txn.Op{Call: read, Slot: c.slot(key)}, Reply: typeReply})
		}
	}
	return guards, true
}

// wakes describes how to prove that cmd wakes no blocked client. If TYPE returns typeReply for each key, the lists or
// sorted sets already exist, so no client is blocked on them. typeReply is "" if cmd never wakes a client. known is
// false if TYPE cannot prove it.
func wakes(cmd *command.Command) (typeReply string, known bool) {
	adds := cmd.Flags&command.DenyOOM != 0
	switch {
	case cmd.Group == command.Stream:
		return "", false
	case cmd.Group == command.Generic: // RENAME, RESTORE and the like create values of any type
		return "", !adds && cmd.Dist.Split != dist.Copy && !cmd.Dist.Has(dist.OtherKeys)
	case adds && cmd.Group == command.List:
		return "+list\r\n", true
	case adds && (cmd.Group == command.SortedSet || cmd.Group == command.Geo):
		return "+zset\r\n", true
	}
	return "", true
}
