package filter

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const object = `{"n":5,"s":"hello","t":true,"z":null,"l":[1,"x",false],"o":{"n":1},"e":"","q":"7","a-b":1,"nested":[[1]],"w":"\u0041","n":6}`

var (
	matching = []string{
		".n == 5", ".s", ".t == true", ".z == null", "not .z", "[]", ".q + 1 == 8", `"10" > "9"`, `"x" in .l`, "0 in .l", `"ell" in .s`,
		`"1" in [1,]`, ".a-b", ".n -1 == 4", "1 - -1 == 2", "2 ** 3 ** 2 == 512", "-2 ** 2 == 4", "2 * 3 ** 2 == 18", "-7 % 4 == -3",
		"not 1 + 1", "1 or 0 and 0", "1 + 1 in [2]", "1e-2 == 0.01", "'hello' == .s", `.w == "A"`, "1and!0", "8 - 2 - 1 == .n",
	}
	failing = []string{
		".e", ".z == 0", ".o or 1", "1 or .absent", "not .absent", `"b" > "a"`, `"7.0" == "7"`, `1 in "123"`, "not 0 == 5", "3 > 2 > 1",
		".nested", ".n-1 == 4", `"a\"b" == 'a"b'`,
	}
	invalid = []string{"", " ", "- 1", "-.n", "1 AND 1", "1 = 1", "1 1", "()", "(1", "1)", "1.2.3", ".o.n", "[,1]", "[1 2]", "[.n]", "[1", `"a`, "nota"}
)

func TestExpressions(t *testing.T) {
	for want, expressions := range map[bool][]string{true: matching, false: failing} {
		for _, expression := range expressions {
			f, err := Compile([]byte(expression))
			require.NoError(t, err, expression)
			got, err := f.Match([]byte(object))
			require.NoError(t, err, expression)
			require.Equal(t, want, got, expression)
		}
	}
	for _, expression := range invalid {
		_, err := Compile([]byte(expression))
		require.ErrorContains(t, err, "syntax error", expression)
	}
}

func TestLimits(t *testing.T) {
	for _, prefix := range []string{"(", "!", "1**"} {
		_, err := Compile([]byte(strings.Repeat(prefix, MaxDepth+1) + "1"))
		require.ErrorIs(t, err, errTooDeep)
	}
	_, err := Compile([]byte(strings.Repeat("1+", MaxBytes/2) + "1"))
	require.ErrorIs(t, err, errTooLong)
}

func TestIndexAgreesWithAScan(t *testing.T) {
	all := []operand{{kind: null}, {kind: list}, numeric(0), numeric(7), textual([]byte("7")), textual([]byte("7.0")), textual([]byte("x")), textual([]byte("nan"))}
	for _, a := range all[2:] {
		for _, b := range append([]operand{{kind: null}}, all[2:]...) {
			scanned := operand{kind: list, items: []operand{a, b}}
			for _, part := range all {
				require.Equal(t, scanned.contains(&part), newIndex(scanned.items).has(&part), "%v in %v", part, scanned.items)
			}
		}
	}
}

func FuzzFilter(f *testing.F) {
	for _, expressions := range [][]string{matching, failing, invalid} {
		for _, expression := range expressions {
			f.Add(expression, []byte(object))
		}
	}
	f.Fuzz(func(t *testing.T, expression string, attributes []byte) {
		compiled, err := Compile([]byte(expression))
		if err != nil {
			return
		}
		first, _ := compiled.Match(attributes)
		_, _ = compiled.Match([]byte(object))
		if again, err := compiled.Match(attributes); err == nil {
			require.Equal(t, first, again, "a match depends on the previous one")
		}
	})
}
