package value

// EmbstrMax is the longest string with the encoding embstr.
const EmbstrMax = 44

// StringEncoding is the encoding SET gives to the string b: Int with its value when b is
// the canonical decimal form of an int64, else Embstr or Raw by length.
func StringEncoding(b []byte) (Encoding, int64) {
	if n, ok := ParseInt(b); ok {
		return Int, n
	}
	return TextEncoding(len(b)), 0
}

// TextEncoding is the encoding of a new string of n bytes that is not to be made an
// integer (INCRBYFLOAT's result): Embstr or Raw.
func TextEncoding(n int) Encoding {
	if n <= EmbstrMax {
		return Embstr
	}
	return Raw
}

// ParseInt reads b exactly as Redis' string2ll: only the canonical decimal form of an
// int64 is a number (no spaces, no plus sign, no leading zeros, no "-0").
func ParseInt(b []byte) (int64, bool) {
	if len(b) == 0 || len(b) > 20 {
		return 0, false
	}
	if len(b) == 1 && b[0] == '0' {
		return 0, true
	}
	neg := b[0] == '-'
	if neg {
		b = b[1:]
	}
	if len(b) == 0 || b[0] < '1' || b[0] > '9' {
		return 0, false
	}
	var u uint64
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		d := uint64(c - '0')
		if u >= 1e18 && u > (1<<64-1-d)/10 {
			return 0, false
		}
		u = u*10 + d
	}
	if neg {
		if u > 1<<63 {
			return 0, false
		}
		return int64(-u), true
	}
	if u > 1<<63-1 {
		return 0, false
	}
	return int64(u), true
}

// AddInt is n+delta; false means that it leaves the range of an int64, where INCRBY
// answers "increment or decrement would overflow".
func AddInt(n, delta int64) (int64, bool) {
	sum := n + delta
	return sum, (sum > n) == (delta > 0)
}

// Range is GETRANGE's and SUBSTR's choice: the bounds [from, to) within a string of n
// bytes for the inclusive, possibly negative start and end.
func Range(n int, start, end int64) (from, to int) {
	if start < 0 && end < 0 && start > end {
		return 0, 0
	}
	size := int64(n)
	if start < 0 {
		start = max(start+size, 0)
	}
	if end < 0 {
		end = max(end+size, 0)
	}
	end = min(end, size-1)
	if start > end || n == 0 {
		return 0, 0
	}
	return int(start), int(end) + 1
}
