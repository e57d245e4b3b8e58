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
	for ; ; at = p.Skip(at, skip+1) {
		var compared int
		at, compared = p.candidate(at, f, skip)
		before += compared
		if at < 0 {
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
// skip elements after each failure. It calls no function, so that its variables stay in registers.
//
//go:noinline
func (p Pack) candidate(at int, f filter, skip int) (found, failed int) {
	for p = p[:p.End()]; uint(at) < uint(len(p)); failed++ {
		switch c := int(p[at]); {
		case uint(c-shortString) <= shortStringMax:
			at += c - shortString + 2
			if c-shortString == f.size && p[at-2] == f.last {
				return at - f.size - 2, failed
			}
		case c < shortString:
			if c == f.low {
				return at, failed
			}
			at += 2
		case elementBytes[c] != 0: // a longer integer
			if int(p[at+1]) == f.low {
				return at, failed
			}
			at += int(elementBytes[c])
		default:
			head, size := p.longString(at)
			if size == f.size {
				return at, failed
			}
			at += head + size + backBytes(head+size)
		}
		for n := skip; n > 0 && uint(at) < uint(len(p)); n-- { // Skip, which is too large to be inlined
			if c := int(p[at]); uint(c-shortString) <= shortStringMax {
				at += c - shortString + 2
			} else if elementBytes[c] != 0 {
				at += int(elementBytes[c])
			} else {
				head, size := p.longString(at)
				at += head + size + backBytes(head+size)
			}
		}
	}
	return -1, failed
}
