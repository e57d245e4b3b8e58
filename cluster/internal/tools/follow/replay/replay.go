// Package replay turns the replication stream of a Redis or Valkey primary into single-key steps that a cluster of any shape can
// apply, and compares values. Package importer uses it for a live import. It opens no connections.
package replay

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
)

// ErrSlotsMoving reports a slot migration at the source.
var ErrSlotsMoving = errors.New("slots are moving at the source")

// Key identifies a key.
type Key struct {
	DB   int
	Name string
}

// AllDatabases stands for every database where a number is expected.
const AllDatabases = -1

// Step is a change to one key.
type Step struct {
	Key  Key
	Argv []string // nil if the key has to be copied from the source
	Move *Move    // set if data of Key also goes to another key
}

// Move is the second half of a command that moves or copies data between two keys, which may be on different shards of the target.
type Move struct {
	To   Key
	Push string   // the command that adds the popped element to To; "" if the whole value moves
	Both []string // does both halves, if the keys share a slot and a database
}

// Effect is what one command of the stream does to the data.
type Effect struct {
	Steps   []Step
	Flush   bool // it deletes all of the shard's keys in FlushDB
	FlushDB int
	// Opaque means that the source has to name the keys that the command wrote, and that those have to be copied.
	Opaque bool
}

// Table has the key's position for each command, or "command|subcommand", that takes exactly one key.
type Table map[string]int

// NewTable reads the reply to COMMAND.
func NewTable(commands resp.Value) Table {
	t := Table{}
	t.add(commands)
	return t
}

func (t Table) add(commands resp.Value) {
	const name, flags, firstKey, lastKey, subcommands = 0, 2, 3, 4, 9
	for _, c := range commands.Elems {
		if e := c.Elems; len(e) > subcommands {
			if e[firstKey].Int > 0 && e[firstKey].Int == e[lastKey].Int && !slices.Contains(e[flags].Texts(), "movablekeys") {
				t[strings.ToUpper(e[name].Text())] = int(e[firstKey].Int)
			}
			t.add(e[subcommands])
		}
	}
}

// irreproducible are the commands whose effect on their first key the target cannot repeat. In Redis, a top-k list decays at random,
// reads change a t-digest, and the key positions of a merge may omit its sources.
var irreproducible = []string{"TOPK.ADD", "TOPK.INCRBY", "TDIGEST.ADD", "TDIGEST.MERGE", "CMS.MERGE"}

// Translate returns the effect of a command that ran in database db. The command's name is in upper case.
func (t Table) Translate(db int, argv []string) (e Effect, err error) {
	name, args := argv[0], argv[1:]
	switch name {
	case "REPLCONF":
		if slices.Contains(args, rdb.AuxMigration) { // the source is Sextant, and may delete the moved keys next
			return e, ErrSlotsMoving
		}
		return e, nil
	case "PING", "SELECT", "MULTI", "EXEC", "PUBLISH", "SPUBLISH", "SCRIPT", "FUNCTION":
		return e, nil
	case "FLUSHALL":
		return Effect{Flush: true, FlushDB: AllDatabases}, nil
	case "FLUSHDB":
		return Effect{Flush: true, FlushDB: db}, nil
	case "CLUSTER", "TRIMSLOTS":
		return e, ErrSlotsMoving
	case "SWAPDB":
		return e, errors.New("the source ran SWAPDB, which a cluster does not support")
	}
	run := func(argv ...string) { e.Steps = append(e.Steps, Step{Key: Key{db, argv[1]}, Argv: argv}) }
	recopy := func(key string) { e.Steps = append(e.Steps, Step{Key: Key{db, key}}) }
	switch n := len(args); {
	case name == "DEL" || name == "UNLINK":
		for _, key := range args {
			run("UNLINK", key)
		}
	case (name == "MSET" || name == "MSETNX") && n%2 == 0: // a command that failed is not in the stream
		for pair := range slices.Chunk(args, 2) {
			run("SET", pair[0], pair[1])
		}
	case name == "SMOVE" && n == 3:
		run("SREM", args[0], args[2])
		run("SADD", args[1], args[2])
	case name == "RPOPLPUSH" && n == 2:
		return t.Translate(db, []string{"LMOVE", args[0], args[1], "RIGHT", "LEFT"})
	case name == "LMOVE" && n == 4 && args[0] == args[1]:
		run(argv...)
	case name == "LMOVE" && n == 4:
		run(listEnd(args[2])+"POP", args[0])
		e.Steps[0].Move = &Move{To: Key{db, args[1]}, Push: listEnd(args[3]) + "PUSH", Both: argv}
	case (name == "RENAME" || name == "RENAMENX") && n == 2:
		if args[0] != args[1] {
			run("UNLINK", args[0])
			e.Steps[0].Move = &Move{To: Key{db, args[1]}, Both: []string{"RENAME", args[0], args[1]}}
		}
	case name == "MOVE" && n == 2:
		run("UNLINK", args[0])
		db, err = strconv.Atoi(args[1])
		e.Steps[0].Move = &Move{To: Key{db, args[0]}}
	case name == "COPY" && n >= 2:
		run("EXISTS", args[0]) // the origin does not change
		for i := 2; i+1 < n; i++ {
			if strings.EqualFold(args[i], "DB") {
				db, err = strconv.Atoi(args[i+1])
			}
		}
		e.Steps[0].Move = &Move{To: Key{db, args[1]}}
		if db == e.Steps[0].Key.DB {
			e.Steps[0].Move.Both = []string{"COPY", args[0], args[1], "REPLACE"}
		}
	case name == "JSON.MSET" && n%3 == 0: // does not rely on the key positions that the module declares
		for triple := range slices.Chunk(args, 3) {
			recopy(triple[0])
		}
	case roundsJSON(name, args), n > 0 && slices.Contains(irreproducible, name):
		recopy(args[0])
	case name == "RESTORE" && n > 2 && args[2] != "" && args[2][0] == rdb.TypeModule2: // the import inspects such values
		recopy(args[0])
	case name == "RESTORE-ASKING" && n > 0: // the target must not take it for its own migration
		recopy(args[0])
	default:
		at := t[name]
		if at == 0 && n > 0 {
			at = t[name+"|"+strings.ToUpper(args[0])]
		}
		if e.Opaque = at == 0 || at > n; !e.Opaque {
			e.Steps = []Step{{Key: Key{db, argv[at]}, Argv: argv}}
		}
	}
	return e, err
}

// roundsJSON reports whether Redis may round the result of a JSON command to the narrow float type of an array.
func roundsJSON(name string, args []string) bool {
	const firstOption = 3
	switch {
	case len(args) < firstOption:
		return false
	case name == "JSON.NUMINCRBY" || name == "JSON.NUMMULTBY":
		return strings.HasSuffix(args[1], "*") || strings.HasSuffix(args[1], "]") && !strings.HasSuffix(args[1], `"]`) && !strings.HasSuffix(args[1], "']")
	}
	return name == "JSON.SET" && slices.ContainsFunc(args[firstOption:], func(word string) bool { return strings.EqualFold(word, "FPHA") })
}

// listEnd returns the first letter of the commands for the end of a list that LMOVE calls LEFT or RIGHT.
func listEnd(word string) string {
	if strings.EqualFold(word, "LEFT") {
		return "L"
	}
	return "R"
}

// WrittenKeys returns a copy step for each key that a reply to COMMAND GETKEYSANDFLAGS does not mark as read-only.
func WrittenKeys(db int, keys resp.Value) (steps []Step) {
	for _, k := range keys.Elems {
		if len(k.Elems) == 2 && !slices.Contains(k.Elems[1].Texts(), "RO") {
			steps = append(steps, Step{Key: Key{db, k.Elems[0].Text()}})
		}
	}
	return steps
}
