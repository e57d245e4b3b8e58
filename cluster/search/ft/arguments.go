package ft

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// arguments reads a command's arguments. After an error, it returns harmless values.
type arguments struct {
	failure
	rest   []string
	option string // the last keyword, for error messages
}

func newArguments(args [][]byte, maxBytes int) *arguments {
	a, size := &arguments{option: "the command", rest: make([]string, 0, min(len(args), 64))}, 0
	for _, arg := range args {
		size += len(arg) + 1
		if size > maxBytes {
			a.fail(errLimit("the size of the arguments in bytes", maxBytes))
			break
		}
		a.rest = append(a.rest, string(arg))
	}
	return a
}

func (a *arguments) more() bool { return a.err == nil && len(a.rest) > 0 }

func (a *arguments) bad(reason string) {
	a.fail(fmt.Errorf("Bad arguments for %.64s: %s", a.option, reason))
}

func (a *arguments) unknown() { a.fail(fmt.Errorf("Unknown argument `%.64s`", a.option)) }

func (a *arguments) next() (s string) {
	if !a.more() {
		a.bad("Expected an argument, but none provided")
		return ""
	}
	s, a.rest = a.rest[0], a.rest[1:]
	return s
}

func (a *arguments) keyword() string {
	a.option = strings.ToUpper(a.next())
	return a.option
}

func (a *arguments) accept(keyword string) bool {
	ok := a.more() && strings.EqualFold(a.rest[0], keyword)
	if ok {
		a.keyword()
	}
	return ok
}

func (a *arguments) integer(low, high int) int {
	n, err := strconv.Atoi(a.next())
	if err != nil || n < low || n > high {
		a.bad(fmt.Sprintf("Expected an integer from %d to %d", low, high))
		return low
	}
	return n
}

func (a *arguments) float(low, high float64) float64 {
	f, ok := parseNumber(a.next())
	if !ok || f < low || f > high {
		a.bad(fmt.Sprintf("Expected a number from %g to %g", low, high))
		return low
	}
	return f
}

// choice returns the position of the next argument in names.
func (a *arguments) choice(names ...string) int {
	i := slices.Index(names, strings.ToUpper(a.next()))
	if i < 0 {
		a.bad("Expected one of " + strings.Join(names, ", "))
	}
	return max(i, 0)
}

// list reads a count and that many arguments.
func (a *arguments) list() (items []string) {
	n := a.integer(0, len(a.rest)-1)
	items, a.rest = a.rest[:n:n], a.rest[n:]
	return items
}

// each calls read until it has consumed items, which replace the arguments meanwhile.
func (a *arguments) each(items []string, read func()) {
	after := a.rest
	for a.rest = items; a.more(); {
		read()
	}
	a.rest = after
}

func parseNumber(s string) (float64, bool) {
	f, err := strconv.ParseFloat(s, 64)
	return f, err == nil && !math.IsNaN(f) && !strings.Contains(s, "_")
}
