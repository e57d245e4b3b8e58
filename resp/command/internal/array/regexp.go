package array

import (
	"bytes"
	"errors"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sextantdb/sextant/resp"
)

const (
	// maxRegexpSize bounds the regular expressions of one command, with their repetitions expanded.
	maxRegexpSize = 1 << 16
	// foldedRangeSize is the size of a range that ends beyond ASCII with NOCASE, because the parser folds each of its runes.
	foldedRangeSize = 1 << 10

	privateUse     = 0xe000
	privateUseLead = "\xee" // in UTF-8

	errRegexpSize    resp.Error = "ERR regular expressions are too large"
	errRegexpEmpty   resp.Error = "ERR regular expression is empty"
	errBackreference resp.Error = "ERR regular expression backreferences are not supported"
	errRegexp        resp.Error = "ERR invalid regular expression: "
)

// compileRegexp compiles a POSIX extended regular expression for the runes that widen returns, and charges its size to budget.
func compileRegexp(pattern []byte, noCase bool, budget *int) (*syntax.Prog, resp.Error) {
	if len(pattern) == 0 {
		return nil, errRegexpEmpty
	}
	expr, refusal := translate(pattern)
	if refusal != "" {
		return nil, refusal
	}
	expr = "(?s)" + expr
	if noCase {
		expr = "(?i)" + expr
		*budget -= foldedRangeSize * strings.Count(expr, "-"+privateUseLead)
		if *budget < 0 {
			return nil, errRegexpSize
		}
	}
	tree, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return nil, regexpError(err)
	}
	*budget -= expandedSize(tree)
	if *budget < 0 {
		return nil, errRegexpSize
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, regexpError(err)
	}
	return program, ""
}

func regexpError(err error) resp.Error {
	if invalid, ok := errors.AsType[*syntax.Error](err); ok {
		return errRegexp + resp.Error(invalid.Code) // without the expression, which the client would not recognize
	}
	return errRegexp + resp.Error(err.Error())
}

// expandedSize cannot overflow, because the parser limits the product of nested repetitions to 1000.
func expandedSize(re *syntax.Regexp) int {
	size := 1 + len(re.Rune)
	for _, sub := range re.Sub {
		size += expandedSize(sub)
	}
	return size * max(1, re.Min, re.Max)
}

// widen makes an expression match bytes instead of UTF-8, as Redis does: it maps each byte beyond ASCII to a private-use rune,
// which has no letter case.
func widen(b byte) rune {
	if b < utf8.RuneSelf {
		return rune(b)
	}
	return privateUse + rune(b)
}

func appendWidened(dst []byte, text ...byte) []byte {
	for _, b := range text {
		dst = utf8.AppendRune(dst, widen(b))
	}
	return dst
}

// translate rewrites a pattern in the syntax of package regexp.
func translate(pattern []byte) (string, resp.Error) {
	var out []byte
	for depth := 0; len(pattern) > 0; {
		b := pattern[0]
		pattern = pattern[1:]
		switch {
		case b == '\\' && len(pattern) > 0:
			if '0' <= pattern[0] && pattern[0] <= '9' {
				return "", errBackreference
			}
			out, pattern = translateEscape(out, pattern)
		case b == '[':
			out, pattern = translateBracket(append(out, b), pattern)
		case b == '{' && bytes.HasPrefix(pattern, []byte(",")):
			out = append(out, "{0"...)
		case b == ')' && depth == 0:
			out = appendLiteral(out, b)
		case b == ')':
			out, depth = append(out, b), depth-1
		case b == '(':
			out, depth = append(out, b), depth+1
		default:
			out = appendWidened(out, b)
		}
	}
	return string(out), ""
}

func appendLiteral(out []byte, b byte) []byte {
	return append(out, regexp.QuoteMeta(string(appendWidened(nil, b)))...)
}

// translateEscape consumes what follows a backslash.
func translateEscape(out, pattern []byte) (translated, rest []byte) {
	b, rest := pattern[0], pattern[1:]
	switch {
	case b == '<' || b == '>':
		return append(out, `\b`...), rest
	case b == 'e':
		return append(out, '\x1b'), rest
	case b == 'Q':
		quoted, rest, _ := bytes.Cut(rest, []byte(`\E`))
		return append(out, regexp.QuoteMeta(string(appendWidened(nil, quoted...)))...), rest
	case b == 'x':
		digits, after := rest[:min(2, len(rest))], rest[min(2, len(rest)):]
		if braced, ok := bytes.CutPrefix(rest, []byte("{")); ok {
			digits, after, _ = bytes.Cut(braced, []byte("}"))
		}
		if n, err := strconv.ParseUint(string(digits), 16, 8); err == nil {
			return appendLiteral(out, byte(n)), after
		}
		return append(out, `\x`...), rest
	case strings.IndexByte("abBdDfnrsStwW", b) >= 0:
		return append(out, '\\', b), rest
	}
	return appendLiteral(out, b), rest
}

// translateBracket consumes a bracket expression after its "[". A backslash is an ordinary character there.
func translateBracket(out, pattern []byte) (translated, rest []byte) {
	first := 0 // the position at which "]" is a member
	if bytes.HasPrefix(pattern, []byte("^")) {
		first = 1
	}
	for i := 0; i < len(pattern); i++ {
		switch b := pattern[i]; {
		case b == ']' && i > first:
			return append(out, b), pattern[i+1:]
		case b == '\\':
			out = append(out, `\\`...)
		case bytes.HasPrefix(pattern[i:], []byte("[:")) && bytes.Contains(pattern[i+2:], []byte(":]")):
			n := bytes.Index(pattern[i+2:], []byte(":]")) + len("[::]")
			out, i = appendWidened(out, pattern[i:i+n]...), i+n-1
		default:
			out = appendWidened(out, b)
		}
	}
	return out, nil
}
