package glob

// Literals returns the first n runs of literal bytes in pattern. A matching name begins with the first run, which may be
// empty, and contains the others after it, in order and without overlap.
func Literals(pattern string, n int) (runs []string) {
	for p := 0; len(runs) < n; {
		from := p
		for p < len(pattern) && !special(pattern[p]) {
			p++
		}
		if p > from || from == 0 {
			runs = append(runs, pattern[from:p])
		}
		if p == len(pattern) {
			break
		}
		p, _ = element(pattern, p, 0, false)
	}
	return runs
}

func special(c byte) bool { return c == '*' || c == '?' || c == '[' || c == '\\' }
