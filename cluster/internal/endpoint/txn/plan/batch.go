package plan

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/endpoint/txn"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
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
		if !c.batchable() || c.DB != r.Commands[0].DB {
			return nil, false
		}
		typeReply := wakes(c.Cmd)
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

// batchable applies dist.Batchable, except to a call whose options make it read the value, such as SET with GET.
func (c Command) batchable() bool {
	return c.Cmd.Dist.Has(dist.Batchable) && !slices.ContainsFunc(c.Cmd.Keys, func(k command.KeySpec) bool {
		return k.Vary != nil && k.Vary(c.Argv)&command.ReadsValue != 0
	})
}

// wakes describes how to prove that a batchable command wakes no blocked client. If TYPE returns typeReply for each key, the lists or
// sorted sets already exist, so no client is blocked on them. typeReply is "" if cmd never wakes a client.
func wakes(cmd *command.Command) (typeReply string) {
	switch adds := cmd.Flags&command.DenyOOM != 0; {
	case adds && cmd.Group == command.List:
		return "+list\r\n"
	case adds && (cmd.Group == command.SortedSet || cmd.Group == command.Geo):
		return "+zset\r\n"
	}
	return ""
}
