package array

import (
	"encoding/binary"
	"regexp/syntax"
	"slices"

	"github.com/sextantdb/sextant/resp/command/internal/work"
)

// automaton tests bytes against a regular expression. It builds the states of a DFA on demand, so a byte usually costs one table
// lookup, and all other work is counted. A match by package regexp cannot be interrupted, and takes time in proportion to the
// product of the expression and the text.
type automaton struct {
	program *syntax.Prog
	start   *state
	states  map[string]*state // by key
	bytes   int               // the memory of states
	limit   int               // of bytes; the automaton discards its states there

	// Scratch memory for advance.
	visited        []uint64 // by instruction; equal to round if it was visited
	round          uint64
	stack, reached []uint32
	key            []byte
}

// state is a set of positions in the program.
type state struct {
	// key has a representative of the previous byte, for assertions such as \b, and then four bytes for each position.
	key  string
	next [endOfText + 1]*state // nil until it is computed
}

const (
	endOfText   = 256
	startOfText = 0 // in the first byte of a key

	stateBytes = 8*(endOfText+1) + 320 // with the allocator's and the map's overhead, but without the key
	// automataBytes bounds the states of all automata of a command.
	automataBytes = 16 << 20

	stepsPerState       = 256
	stepsPerInstruction = 4
)

// The final states.
var accepted, rejected = new(state), new(state)

func newAutomaton(program *syntax.Prog, limit int) *automaton {
	a := &automaton{program: program, limit: limit, visited: make([]uint64, len(program.Inst))}
	a.discardStates()
	return a
}

func (a *automaton) discardStates() {
	a.start, a.states, a.bytes = &state{key: string(rune(startOfText))}, map[string]*state{}, 0
}

// match reports whether text contains a match. It returns false once the budget is exhausted.
func (a *automaton) match(text []byte, budget *work.Budget) bool {
	if !budget.Spend(int64(len(text))) {
		return false
	}
	s := a.start
	for _, b := range text {
		next := s.next[b]
		if next == nil {
			next = a.advance(s, int(b), budget)
		}
		s = next
		if s == accepted || s == rejected {
			return s == accepted
		}
	}
	if s.next[endOfText] == nil {
		a.advance(s, endOfText, budget)
	}
	return s.next[endOfText] == accepted
}

// advance computes and records the state that follows from an input, which is a byte or endOfText.
func (a *automaton) advance(from *state, input int, budget *work.Budget) *state {
	before, current := rune(from.key[0]), rune(-1)
	if before == startOfText {
		before = -1
	}
	if input != endOfText {
		current = widen(byte(input))
	}
	a.stack = append(a.stack[:0], uint32(a.program.Start)) // a match may start anywhere
	for rest := from.key[1:]; rest != ""; rest = rest[4:] {
		a.stack = append(a.stack, binary.LittleEndian.Uint32([]byte(rest[:4])))
	}
	matched, visits := a.follow(syntax.EmptyOpContext(before, current), current)
	anchored := a.program.StartCond()&syntax.EmptyBeginText != 0
	switch to := &from.next[input]; {
	case !budget.Spend(stepsPerState + stepsPerInstruction*visits):
		*to = rejected
	case matched:
		*to = accepted
	case input == endOfText || anchored && len(a.reached) == 0:
		*to = rejected
	default:
		*to = a.stateAfter(current)
	}
	return from.next[input]
}

// follow runs the program from the positions in a.stack, and leaves those that follow the input in a.reached.
func (a *automaton) follow(context syntax.EmptyOp, input rune) (matched bool, visits int64) {
	a.round++
	for a.reached = a.reached[:0]; len(a.stack) > 0; visits++ {
		pc := a.stack[len(a.stack)-1]
		a.stack = a.stack[:len(a.stack)-1]
		if a.visited[pc] == a.round {
			continue
		}
		a.visited[pc] = a.round
		switch inst := &a.program.Inst[pc]; inst.Op {
		case syntax.InstMatch:
			return true, visits
		case syntax.InstFail:
		case syntax.InstAlt, syntax.InstAltMatch:
			a.stack = append(a.stack, inst.Out, inst.Arg)
		case syntax.InstCapture, syntax.InstNop:
			a.stack = append(a.stack, inst.Out)
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(inst.Arg)&^context == 0 {
				a.stack = append(a.stack, inst.Out)
			}
		case syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
			if inst.MatchRune(input) {
				a.reached = append(a.reached, inst.Out)
			}
		}
	}
	return false, visits
}

// stateAfter returns the state with the positions in a.reached.
func (a *automaton) stateAfter(input rune) *state {
	previous := byte(' ')
	if syntax.IsWordChar(input) {
		previous = 'a'
	} else if input == '\n' {
		previous = '\n'
	}
	slices.Sort(a.reached)
	a.key = append(a.key[:0], previous)
	for _, pc := range slices.Compact(a.reached) {
		a.key = binary.LittleEndian.AppendUint32(a.key, pc)
	}
	s := a.states[string(a.key)]
	if s == nil {
		if a.bytes > a.limit {
			a.discardStates()
		}
		s = &state{key: string(a.key)}
		a.states[s.key] = s
		a.bytes += stateBytes + len(s.key)
	}
	return s
}
