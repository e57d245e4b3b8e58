package listpack

// Find is the position of the first element equal to s, from the position at on, looking only at every
// (skip+1)th; -1 when there is none.
func (p Pack) Find(at int, s []byte, skip int) int {
	at, _ = p.Search(at, s, skip)
	return at
}

// Search is Find that also returns the number of elements that it compared before the match.
func (p Pack) Search(at int, s []byte, skip int) (found, before int) {
	f := filter{size: len(s), last: shortString, low: -1}
	if len(s) > 0 {
		f.last = s[len(s)-1]
	}
	num, isNum := parseInt(s)
	if isNum {
		f.low = int(byte(num))
	}
	for ahead := 0; ; ahead = skip + 1 {
		var compared int
		at, compared = p.candidate(at, f, ahead, skip)
		if before += compared; at < 0 {
			return -1, before
		}
		if v := p.Get(at); v.IsInt() && isNum && v.Int == num || !v.IsInt() && string(v.Str) == string(s) {
			return at, before
		}
		before++
	}
}

// filter rules out most elements with one or two comparisons.
type filter struct {
	size int  // of a string
	last byte // of a short string, including its header; members often share a prefix
	low  int  // the low byte of an integer, or -1 to rule out all integers
}

// candidate returns the position of the first element that passes f, or -1, and the number of elements that failed. It ignores
// ahead elements at first, and skip elements after each failure. It calls no function, so that its variables stay in registers.
//
//go:noinline
func (p Pack) candidate(at int, f filter, ahead, skip int) (found, failed int) {
	for uint(at) < uint(len(p)) {
		switch c := int(p[at]); {
		case uint(c-shortString) <= shortStringMax:
			if c -= shortString; c == f.size && ahead == 0 && p[at+c] == f.last {
				return at, failed
			}
			at += c + 2
		case c < shortString:
			if c == f.low && ahead == 0 {
				return at, failed
			}
			at += 2
		case c == endMark:
			return -1, failed
		case c < 0xE0 || c > 0xF0: // a longer integer
			if ahead == 0 && int(p[at+1]) == f.low {
				return at, failed
			}
			at += int(elementBytes[c])
		default:
			head, size := p.longString(at)
			if size == f.size && ahead == 0 {
				return at, failed
			}
			at += head + size + backBytes(head+size)
		}
		if ahead--; ahead < 0 {
			ahead, failed = skip, failed+1
		}
	}
	return -1, failed
}
