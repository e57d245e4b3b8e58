// Package glob matches names against Redis' glob patterns. Everyone who takes a pattern from
// a client uses it: KEYS, the SCAN family, pub/sub, CONFIG GET, key patterns of ACL rules. It
// is pure and knows nothing but bytes.
//
// # Patterns
//
//	x        x
//	?        one byte
//	*        any bytes, also none
//	[abc]    one byte of these; [a-z] a range, [^a] none of these; a missing ] is at the end
//	\x       x itself, inside brackets too
//
// The corners are Redis' own, since scripts and ACLs rely on them: the empty name matches the
// empty pattern only (not even "*"), a range whose ends are swapped is turned round, and
// bytes from 0x80 stand before the others in a range.
package glob

import (
	"strings"
	"unsafe"
)

// Text is what patterns and names are made of.
type Text interface{ ~string | ~[]byte }

// maxSearchedPart bounds the parts for searchInParallel, which then takes at most 16 steps for each byte of a name.
const maxSearchedPart = 1 << 10

// TooComplex reports whether a match can cost the product of both lengths. That takes a long part between two stars that is not
// a plain literal. Commands refuse such a pattern.
func TooComplex[P Text](pattern P) bool {
	rest := asString(pattern)
	if len(rest) <= maxSearchedPart {
		return false
	}
	for first := true; ; first = false {
		size, _, literal := measure(rest, len(rest))
		if size == len(rest) {
			return false
		}
		if !first && !literal && size > maxSearchedPart {
			return true
		}
		rest = rest[size+1:]
	}
}

// Match reports whether name matches pattern.
func Match[P, N Text](pattern P, name N) bool { return match(asString(pattern), asString(name), false) }

// MatchFold is Match without regard to ASCII letter case.
func MatchFold[P, N Text](pattern P, name N) bool {
	return match(asString(pattern), asString(name), true)
}

// asString returns t without a copy. The header of a slice begins with that of a string.
func asString[T Text](t T) string { return *(*string)(unsafe.Pointer(&t)) }

// match divides the pattern into parts at its stars. Each element of a part takes one byte, so the first and the last part have
// fixed places, and the earliest place is the best for each of the others.
func match(pattern, name string, fold bool) bool {
	if name == "" {
		return pattern == ""
	}
	pattern, name, ok := cutPart(pattern, name, fold)
	for ok && pattern != "" {
		for pattern != "" && pattern[0] == '*' {
			pattern = pattern[1:]
		}
		size, width, literal := measure(pattern, len(name))
		switch {
		case width > len(name):
			return false
		case size == len(pattern):
			_, _, ok = cutPart(pattern, name[len(name)-width:], fold)
			return ok
		case literal && !fold:
			_, name, ok = strings.Cut(name, pattern[:size])
		default:
			name, ok = search(pattern[:size], width, name, fold)
		}
		pattern = pattern[size:]
	}
	return ok && name == ""
}

// cutPart matches the first part of pattern against the start of name, and returns what follows in both.
func cutPart(pattern, name string, fold bool) (restOfPattern, restOfName string, ok bool) {
	p, n := 0, 0
	for ; p < len(pattern) && pattern[p] != '*'; n++ {
		if n == len(name) {
			return "", "", false
		}
		if p, ok = element(pattern, p, name[n], fold); !ok {
			return "", "", false
		}
	}
	return pattern[p:], name[n:], true
}

// measure returns the bytes and the elements of the first part of pattern. It stops after more than maxWidth elements.
func measure(pattern string, maxWidth int) (size, width int, literal bool) {
	for literal = true; size < len(pattern) && pattern[size] != '*' && width <= maxWidth; width++ {
		literal = literal && !special(pattern[size])
		size, _ = element(pattern, size, 0, false)
	}
	return size, width, literal
}

// search returns what follows the first occurrence of a part with width elements.
func search(part string, width int, name string, fold bool) (rest string, ok bool) {
	for tried := 0; len(name) >= width; name, tried = name[1:], tried+1 {
		if tried == byteValues && len(part) > shortPart && len(part) <= maxSearchedPart {
			return searchInParallel(part, width, name, fold)
		}
		if _, rest, ok = cutPart(part, name, fold); ok {
			return rest, true
		}
	}
	return "", false
}

// element matches c against the one-byte element of pattern at p, and tells where the next
// one begins.
func element(pattern string, p int, c byte, fold bool) (next int, ok bool) {
	switch pattern[p] {
	case '?':
		return p + 1, true
	case '[':
		return class(pattern, p+1, c, fold)
	case '\\':
		if p+1 < len(pattern) {
			p++
		}
	}
	return p + 1, same(pattern[p], c, fold)
}

// class matches c against the bracket whose inside begins at p.
func class(pattern string, p int, c byte, fold bool) (next int, ok bool) {
	not := p < len(pattern) && pattern[p] == '^'
	if not {
		p++
	}
	for ; p < len(pattern); p++ {
		left := len(pattern) - p
		switch {
		case pattern[p] == '\\' && left >= 2:
			p++
			ok = ok || pattern[p] == c
		case pattern[p] == ']':
			return p + 1, ok != not
		case left >= 3 && pattern[p+1] == '-':
			ok = ok || within(pattern[p], pattern[p+2], c, fold)
			p += 2
		default:
			ok = ok || same(pattern[p], c, fold)
		}
	}
	return p, ok != not
}

// within compares as signed bytes, as the C of Redis does on the machines people run it on.
func within(a, b, c byte, fold bool) bool {
	low, high := min(int8(a), int8(b)), max(int8(a), int8(b))
	if fold {
		low, high, c = int8(lower(byte(low))), int8(lower(byte(high))), lower(c)
	}
	return low <= int8(c) && int8(c) <= high
}

func same(a, b byte, fold bool) bool {
	return a == b || fold && lower(a) == lower(b)
}

func lower(b byte) byte {
	if 'A' <= b && b <= 'Z' {
		b += 'a' - 'A'
	}
	return b
}
