package command

import "github.com/sextantdb/sextant/resp"

// ErrConditionSyntax is the reason for which EXEC discards a transaction with invalid conditions.
const ErrConditionSyntax resp.Error = "invalid check condition syntax"

// ExecCondition is an option of EXEC: IFEQ or IFNE with a key and a value, or XX or NX with a key.
type ExecCondition struct {
	KeyAt    int // the index of the key; a value follows it
	Compares bool
	Negated  bool // IFNE or NX
}

// ExecConditions parses the arguments of EXEC.
func ExecConditions(argv [][]byte) (conditions []ExecCondition, ok bool) {
	for i := 1; i < len(argv); i += 2 {
		word := argv[i]
		c := ExecCondition{KeyAt: i + 1, Compares: Is(word, "IFEQ") || Is(word, "IFNE"), Negated: Is(word, "IFNE") || Is(word, "NX")}
		if c.Compares {
			i++
		}
		if i+1 >= len(argv) || !c.Compares && !c.Negated && !Is(word, "XX") {
			return nil, false
		}
		conditions = append(conditions, c)
	}
	return conditions, true
}

// Holds evaluates the condition of the call argv. text is the key's value if the key exists and the condition compares it.
func (c ExecCondition) Holds(argv [][]byte, exists bool, text []byte) bool {
	matches := exists && (!c.Compares || string(text) == string(argv[c.KeyAt+1]))
	return matches != c.Negated
}
