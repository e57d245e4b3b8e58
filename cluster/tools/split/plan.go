package split

import (
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// Kind says what a Plan needs besides its steps.
type Kind uint8

const (
	// ByKey needs nothing: the steps are independent.
	ByKey Kind = iota
	// SetPaths has a step for each path of a JSON.MSET. The steps on one key must run as one command.
	SetPaths
	// MoveMember has the steps of a move from the set From to the set To.
	MoveMember
	// MoveElement first reads an element of the list From with Peek, and adds it to To with Push. Its step removes the element.
	MoveElement
	// MoveKey first replaces To with the value of From. Its step deletes From.
	MoveKey
	// Compute has no steps. The server must name the keys of the command, whose result depends on the values of several.
	Compute
)

// Step is a command that uses one key.
type Step struct {
	Key  string
	Argv []string
}

// Plan has the same effect as a command that has succeeded. A standby resumes by counting steps, so their number and order must
// not change between releases.
type Plan struct {
	Kind     Kind
	Steps    []Step
	From, To string   // of a move; they differ
	Peek     []string // of MoveElement
	Push     string   // of MoveElement: the name of a command
}

// Plan splits a journaled command whose name is in upper case. The source may be Redis, so it goes by the name.
func (t Table) Plan(argv []string) (p Plan) {
	name, args := argv[0], argv[1:]
	step := func(argv ...string) { p.Steps = append(p.Steps, Step{argv[1], argv}) }
	switch n := len(args); {
	case name == "DEL" || name == "UNLINK":
		for _, key := range args {
			step("UNLINK", key)
		}
	case (name == "MSET" || name == "MSETNX") && n%2 == 0: // a command without an effect is not journaled
		for pair := range slices.Chunk(args, 2) {
			step("SET", pair[0], pair[1])
		}
	case name == "JSON.MSET" && n%3 == 0: // does not rely on the key positions that a module declares
		p.Kind = SetPaths
		for triple := range slices.Chunk(args, 3) {
			step(name, triple[0], triple[1], triple[2])
		}
	case name == "TS.MADD" && n%3 == 0:
		for sample := range slices.Chunk(args, 3) {
			step(name, sample[0], sample[1], sample[2])
		}
	case name == "SMOVE" && n == 3:
		p = Plan{Kind: MoveMember, From: args[0], To: args[1]}
		step("SADD", p.To, args[2])
		step("SREM", p.From, args[2])
	case name == "RPOPLPUSH" && n == 2:
		return t.Plan([]string{"LMOVE", args[0], args[1], "RIGHT", "LEFT"})
	case name == "LMOVE" && n == 4:
		pop, index := listEnd(args[2])
		push, _ := listEnd(args[3])
		p = Plan{Kind: MoveElement, From: args[0], To: args[1], Peek: []string{"LINDEX", args[0], index}, Push: push + "PUSH"}
		step(pop+"POP", p.From)
	case (name == "RENAME" || name == "RENAMENX") && n == 2:
		p = Plan{Kind: MoveKey, From: args[0], To: args[1]}
		step("UNLINK", p.From)
	case name == "RESTORE-ASKING" && n > 0: // the target must not take it for its own migration
		step(append([]string{"RESTORE"}, args...)...)
	default:
		if at := t.soleKey(argv); at > 0 {
			return Plan{Steps: []Step{{argv[at], argv}}}
		}
		return Plan{Kind: Compute}
	}
	if p.Kind >= MoveMember && p.From == p.To {
		return Plan{Steps: []Step{{p.From, argv}}}
	}
	return p
}

// listEnd returns the first letter of the commands for the end of a list that LMOVE calls LEFT or RIGHT, and its index.
func listEnd(word string) (letter, index string) {
	if strings.EqualFold(word, "LEFT") {
		return "L", "0"
	}
	return "R", "-1"
}

// BlessingOption returns the option of RESTORE that gives a key the state in a reply to BLESS CHECK.
func BlessingOption(check resp.Value) string {
	if check.Int == 1 {
		return "NO-EVICT"
	}
	return "EVICT"
}
