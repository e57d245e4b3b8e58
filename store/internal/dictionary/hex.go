package dictionary

import "encoding/hex"

// minHexDigits is the length from which a run of hexadecimal digits saves more than its sequence costs.
const minHexDigits = 10

func isHex(c byte) bool { return c-'0' < 10 || c-'a' < 6 }

// nextHex returns the first run of lowercase hexadecimal digits within a span that is worth packing. Its length is even, or 0 if there
// is none.
func nextHex(text []byte, within span) span {
	for from := within.from; from+minHexDigits <= within.to; {
		// Checking from the end of the shortest run skips most other text.
		i := from + minHexDigits
		for i > from && isHex(text[i-1]) {
			i--
		}
		if i > from {
			from = i
			continue
		}
		to := from + minHexDigits
		for to+2 <= within.to && isHex(text[to]) && isHex(text[to+1]) {
			to += 2
		}
		return span{from, to}
	}
	return span{}
}

// appendHexRuns appends a sequence for each run of digits in a span that has no match, and returns the start of the rest.
func appendHexRuns(dst, text []byte, within span) (block []byte, rest int) {
	for run := nextHex(text, within); run.to != 0; run = nextHex(text, within) {
		literal, n := text[within.from:run.from], (run.to-run.from-minHexDigits)/2
		dst = append(dst, byte(min(len(literal), lengthEscape)<<5|min(n, lengthEscape)<<2)) // the source is fromValue
		dst = append(appendRest(append(appendRest(dst, len(literal)), literal...), n), 0)
		dst, _ = hex.AppendDecode(dst, text[run.from:run.to]) // they are digits
		within.from = run.to
	}
	return dst, within.from
}
