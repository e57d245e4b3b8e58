package array

import "github.com/sextantdb/sextant/resp/command/internal/work"

// patternBytesPerStep is the number of pattern bytes that a match reads in one step.
const patternBytesPerStep = 4

// globCost bounds the cost of a glob match before it runs. A part of a pattern is what follows a star, up to the next star. A match
// tries one part at each byte of an element, but reads beyond the part's first token only if that token matches the byte.
type globCost struct {
	longestToken int      // among the first tokens of the parts; 0 if there is no part
	longestPart  [256]int // by byte, among the parts whose first token matches it
}

// newGlobCost analyzes a pattern. The result is incomplete if that exhausts the budget.
func newGlobCost(pattern []byte, match func(pattern, text []byte) bool, budget *work.Budget) *globCost {
	g := new(globCost)
	for rest := pattern[partLen(pattern):]; len(rest) > 0; {
		part := rest[1:][:partLen(rest[1:])]
		rest = rest[1+len(part):]
		if len(part) == 0 {
			continue
		}
		first := part[:tokenLen(part)]
		if !budget.Spend(int64(len(g.longestPart)) * int64(1+len(first)/patternBytesPerStep)) {
			break
		}
		g.longestToken = max(g.longestToken, len(first))
		text := make([]byte, 1)
		for b, longest := range &g.longestPart {
			text[0] = byte(b)
			if longest < len(part) && match(first, text) {
				g.longestPart[b] = len(part)
			}
		}
	}
	return g
}

// steps returns the cost of trying the parts on an element.
func (g *globCost) steps(element []byte) int64 {
	if g.longestToken == 0 {
		return 0
	}
	read := int64(len(element)) * int64(g.longestToken)
	for _, b := range element {
		read += int64(g.longestPart[b])
	}
	return read / patternBytesPerStep
}

// partLen returns the offset of the first wildcard star, or the length of a pattern that has none.
func partLen(pattern []byte) (n int) {
	for n < len(pattern) && pattern[n] != '*' {
		n += tokenLen(pattern[n:])
	}
	return n
}

// tokenLen returns the length of the class, escape or single byte that starts a pattern, by the rules of package glob.
func tokenLen(pattern []byte) int {
	if pattern[0] == '\\' {
		return min(2, len(pattern))
	}
	if pattern[0] != '[' {
		return 1
	}
	n := 1
	if n < len(pattern) && pattern[n] == '^' {
		n++
	}
	for ; n < len(pattern); n++ {
		switch left := len(pattern) - n; {
		case pattern[n] == '\\' && left >= 2:
			n++
		case pattern[n] == ']':
			return n + 1
		case left >= 3 && pattern[n+1] == '-':
			n += 2
		}
	}
	return n
}
