//go:build integration

package stress

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/resp/command"
)

// kind is a kind of work. Most are the groups of the command table.
type kind string

const (
	blocking  kind = "blocking"  // commands that may wait for keys or replicas
	listening kind = "listening" // commands that do not get exactly one reply
	hotKey    kind = "hot key"   // many slow reads of one key
	events    kind = "events"    // keyspace notifications
	searching      = kind(command.Search)
	sentinel       = kind(command.Sentinel)

	// The operator's work. Failovers and moves take several steps, so operator_test.go spells out their calls.
	chores    kind = "chores"
	resets    kind = "resets" // chores that can make differing copies equal
	failovers kind = "failovers"
	moves     kind = "moves"
)

// kindsByName has the commands that do not belong to the kind of their group.
var kindsByName = map[kind]string{
	listening: "MONITOR SUBSCRIBE PSUBSCRIBE SSUBSCRIBE UNSUBSCRIBE PUNSUBSCRIBE SUNSUBSCRIBE CLIENT|REPLY QUIT",
	chores: `SAVE BGSAVE BGREWRITEAOF CLIENT|PAUSE CLIENT|KILL CONFIG|SET CONFIG|REWRITE SWAPDB MEMORY|PURGE PFSELFTEST MARKBACKUP
		ACL|SETUSER ACL|DELUSER ACL|LOAD ACL|SAVE FUNCTION|LOAD FUNCTION|DELETE FUNCTION|FLUSH FUNCTION|RESTORE SHAREDSTATE|RELEASE
		CLUSTER|SAVECONFIG CLUSTER|BUMPEPOCH CLUSTER|MEET CLUSTER|PROBE CLUSTER|CANCELSLOTMIGRATIONS MIGRATE
		FT.CREATE FT.ALTER FT.DROP FT.DROPINDEX FT.ALIASADD FT.ALIASDEL FT.ALIASUPDATE FT.SYNUPDATE FT.DICTADD FT.DICTDEL FT.CONFIG|SET
		FT._CREATEIFNX FT._ALTERIFNX FT._DROPIFX FT._DROPINDEXIFX FT._ALIASADDIFNX FT._ALIASDELIFX FT._RESTORE`,
	resets:    "FLUSHALL FLUSHDB CLUSTER|FLUSHSLOT TRIMSLOTS DEBUG",
	failovers: "FAILOVER REPLICAOF SLAVEOF CLUSTER|FAILOVER SENTINEL|FAILOVER",
	moves:     "CLUSTER|MIGRATESLOTS CLUSTER|MIGRATION CLUSTER|SETSLOT KEYGROUP|ADD KEYGROUP|DEL",
}

// exclusions has the commands that no client of the test sends, by reason.
var exclusions = map[string]string{
	"it ends the process, which counts as a crash": "SHUTDOWN SENTINEL|SIMULATE-FAILURE",
	"it changes the members or leaves slots without an owner, after which a shard need not serve": `CLUSTER|ADDSLOTS CLUSTER|ADDSLOTSRANGE
		CLUSTER|DELSLOTS CLUSTER|DELSLOTSRANGE CLUSTER|FLUSHSLOTS CLUSTER|FORGET CLUSTER|RESET CLUSTER|REPLICATE CLUSTER|SET-CONFIG-EPOCH
		CLUSTER|SHAPE SENTINEL|MONITOR SENTINEL|REMOVE SENTINEL|RESET`,
	"it is a step of a protocol between nodes, which send it themselves": `SYNC PSYNC REPLCONF CLUSTER|FORWARD CLUSTER|TRANSFERSLOTS
		CLUSTER|TXNSTEP CLUSTER|TXNWAIT FT._SHARD FT._UNLINK`,
	"it is a step of a tool, which needs the state or the payload of the steps before it": `CLUSTER|MOVESLOTSRANGE CLUSTER|RESOLVE
		SHAREDSTATE|LOAD CLIENT|IMPORT-STREAM BF.LOADCHUNK CF.LOADCHUNK CMS.LOADCHUNK TDIGEST.LOADCHUNK TOPK.LOADCHUNK TS.LOADCHUNK VLOADCHUNK`,
	"it switches the connection to the interactive protocol of the Lua debugger": "SCRIPT|DEBUG",
	"the server loads no modules": "MODULE|LOAD MODULE|LOADEX MODULE|UNLOAD",
}

// listedUnder returns the key whose list names the command, or the empty string.
func listedUnder[K ~string](lists map[K]string, cmd *command.Command) K {
	for key, names := range lists {
		if slices.Contains(strings.Fields(names), cmd.FullName()) {
			return key
		}
	}
	return ""
}

// table has every command that can be called, by its full name.
var table = sync.OnceValue(func() map[string]*command.Command {
	all, err := node.DocTable()
	if err != nil {
		panic(err)
	}
	byName := map[string]*command.Command{}
	for _, cmd := range all.All() {
		if cmd.Run != nil {
			byName[cmd.FullName()] = cmd
		}
	}
	return byName
})

// catalog has the commands of each kind. A new command joins the kind of its group.
var catalog = sync.OnceValue(func() map[kind][]*command.Command {
	byKind := map[kind][]*command.Command{}
	for _, name := range slices.Sorted(maps.Keys(table())) {
		cmd := table()[name]
		k := listedUnder(kindsByName, cmd)
		switch {
		case listedUnder(exclusions, cmd) != "":
			continue
		case k != "":
		case cmd.Flags&command.Blocking != 0:
			k = blocking
		default:
			k = kind(cmd.Group)
		}
		byKind[k] = append(byKind[k], cmd)
	}
	return byKind
})

// allKinds returns the kinds other than hotKey.
func allKinds() mix { return append(slices.Sorted(maps.Keys(catalog())), events) }

// ordinary returns the kinds of the mix that ordinary clients send.
func (m mix) ordinary() mix {
	return m.without(listening, hotKey, events, sentinel, chores, resets, failovers, moves)
}
