// Package replay turns the replication stream of a Redis or Valkey primary into single-key steps that a cluster of any shape can
// apply, and compares values. Package importer uses it for a live import. It opens no connections.
package replay

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/tools/split"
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

// EndsValue reports whether the step deletes its key or stores a string there.
func (s Step) EndsValue() bool {
	return len(s.Argv) > 0 && (s.Argv[0] == "UNLINK" || s.Argv[0] == "SET")
}

// Move is the second half of a command that moves or copies data between two keys, which may be on different shards of the target.
// A command of changesTwoKeys has only Both.
type Move struct {
	To   Key
	Push string   // the command that adds the removed element to To; "" if the whole value moves
	Both []string // does both halves, if the keys share a slot and a database
}

// addExpiring is the Push of a set member.
const addExpiring = "SADDEX"

// Effect is what one command of the stream does to the data.
type Effect struct {
	Steps   []Step
	Flush   bool // it deletes all of the shard's keys in FlushDB
	FlushDB int
	// Opaque means that the source has to name the keys that the command wrote, and that those have to be copied.
	Opaque bool
}

// irreproducible are the commands whose effect on their first key the target cannot repeat. In Redis, a top-k list decays at random,
// reads change a t-digest, and the key positions of a merge may omit its sources.
var irreproducible = []string{"TOPK.ADD", "TOPK.INCRBY", "TDIGEST.ADD", "TDIGEST.MERGE", "CMS.MERGE"}

// changesTwoKeys are the commands that change their first two keys, and that cannot be split into a step for each.
var changesTwoKeys = []string{"TS.CREATERULE", "TS.DELETERULE", "ZMOVE", "ZMOVEMEMBER"}

// Translate returns the effect of a command that ran in database db. The command's name is in upper case.
func Translate(t split.Table, db int, argv []string) (e Effect, err error) {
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
	case name == "MOVE" && n >= 2:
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
	case slices.Contains(changesTwoKeys, name) && n >= 2:
		recopy(args[0]) // unless the target can run the command on both keys
		e.Steps[0].Move = &Move{To: Key{db, args[1]}, Both: argv}
	case name == "SMOVE" && n == 3 && args[0] != args[1] && t[addExpiring].SoleKey > 0: // the member takes its expiry time along
		run("SREM", args[0], args[2])
		e.Steps[0].Move = &Move{To: Key{db, args[1]}, Push: addExpiring, Both: argv}
	case name == "BITCONVERT" && n == 1: // Redis lists neither this command nor the next
		run("APPEND", args[0], "")
	case name == "BITROAROP" && n > 1:
		recopy(args[1])
	case roundsJSON(name, args), n > 0 && slices.Contains(irreproducible, name):
		recopy(args[0])
	case name == "RESTORE" && n > 2 && args[2] != "" && args[2][0] == rdb.TypeModule2: // the import inspects such values
		recopy(args[0])
	case name == "RESTORE" && n > 2 && rdb.Newer(args[2]): // the target would refuse the version
		recopy(args[0])
	case name == "RESTORE-ASKING" && n > 0: // it may have such a value too
		recopy(args[0])
	default:
		return effectOf(t.Plan(argv), db, argv), nil
	}
	return e, err
}

// effectOf returns the effect of a plan. An import reads the result of a computation from the source.
func effectOf(p split.Plan, db int, argv []string) (e Effect) {
	for _, s := range p.Steps {
		if p.Kind == split.SetPaths {
			s.Argv = nil
		}
		e.Steps = append(e.Steps, Step{Key: Key{db, s.Key}, Argv: s.Argv})
	}
	switch p.Kind {
	case split.MoveElement:
		e.Steps[0].Move = &Move{To: Key{db, p.To}, Push: p.Push, Both: argv}
	case split.MoveKey:
		e.Steps[0].Move = &Move{To: Key{db, p.To}, Both: []string{"RENAME", p.From, p.To}}
	case split.Compute:
		e.Opaque = true
	case split.ByKey, split.SetPaths, split.MoveMember:
	}
	return e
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
