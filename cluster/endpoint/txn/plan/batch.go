package plan

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/value"
)

const guardCommand = "TYPE"

// IsGuard reports whether c has the form of a guard's read, which takes constant time.
func IsGuard(c txn.Call) bool { return string(c.Argv[0]) == guardCommand }

// Batchable reports whether r, whose plan is p, may share a transaction with the requests of other clients.
func (p *Plan) Batchable(r *Request) (e txn.Elements, ok bool) {
	if u := &p.Unit; u.Plan != nil || len(u.Watched) > 0 || len(u.Ops) == 0 || !txn.Batchable(u) {
		return txn.Elements{}, false
	}
	for _, c := range r.Commands {
		if !c.batchable() || c.DB != r.Commands[0].DB {
			return txn.Elements{}, false
		}
		typeReply := wakes(c.Cmd)
		for _, ref := range keysOf(c) {
			key := c.Argv[ref.Index]
			if typeReply != "" {
				read := txn.Op{Call: txn.Call{DB: c.DB, Argv: [][]byte{[]byte(guardCommand), key}}, Slot: c.slot(ref)}
				e.Added = append(e.Added, txn.Guard{Key: string(key), Read: read, Reply: typeReply})
			} else if ref.Access&(command.Delete|command.OW|command.RM) != 0 || c.mayExpireAtOnce() {
				e.Removed = append(e.Removed, key)
			}
		}
	}
	return e, true
}

// mayExpireAtOnce reports whether a batchable command sets an expiry that may not be in the future, which deletes the key. For a Unix
// time, that depends on the shard's clock.
func (c Command) mayExpireAtOnce() bool {
	setsExpiry := c.Cmd.Group == command.Generic && len(c.Argv) > 2
	if !setsExpiry {
		return false
	}
	n, _ := value.ParseInt(c.Argv[2])
	return n <= 0 || c.Cmd.Dist.Has(dist.ExpiresAt)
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
