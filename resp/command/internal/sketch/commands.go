// Package sketch is the family of commands for Bloom and cuckoo filters, count-min sketches, top-k lists and t-digests. Its
// replies follow Redis 8.8. It knows no other family.
package sketch

import (
	"slices"

	"github.com/sextantdb/sextant/resp/command"
)

var module = command.Module{Name: "bf", Version: 80800}

const (
	grow   = command.Write | command.DenyOOM
	shrink = command.Write
	read   = command.ReadOnly
	fast   = command.Fast

	reads   = command.RO | command.ReadsValue
	updates = command.RW | command.ReadsValue | command.Update

	chunkArgs = "key iterator:int data"
	perChunk  = "O(n) for n bytes of the chunk"
)

// Commands returns the entries of the family. If defaults is nil, they use Builtin. Otherwise they call ignored when a journaled
// command creates a filter without a configured default.
func Commands(defaults func() *Defaults, ignored func()) []command.Command {
	s := &settings{defaults, ignored}
	return slices.Concat(bloomCommands(s), cuckooCommands(s), countMinCommands(), topKCommands(), tDigestCommands())
}

// group is what the commands of one type share.
type group struct {
	name     command.Group
	category command.Categories
}

func (g group) entry(name string, arity int, flags command.Flags, args, reply string, run func(*command.Ctx), complexity, summary string) command.Command {
	access := updates
	if flags&read != 0 {
		access = reads
	}
	return command.Command{
		Name: name, Since: "8.0.0", Group: g.name, Module: &module, ACL: g.category, Arity: arity, Flags: flags,
		Keys: []command.KeySpec{command.At(1, access)}, Args: args, Reply: reply, Run: run,
		Doc: command.Doc{Summary: summary, Complexity: complexity},
	}
}

// withSources adds the keys that a merge reads.
func withSources(c command.Command) command.Command {
	c.Keys = append(c.Keys, command.Counted(2, reads))
	return c
}

// internal marks a command that Redis lacks, and that only AOF rewrites and slot migrations send.
func internal(c command.Command) command.Command {
	c.Doc.SysCmd = true
	return c
}
