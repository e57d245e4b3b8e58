package jsondoc

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const exprDocument = `{"n":[1,2,6],"s":["ab","é",""],"l":[[1],[1,9],[]],"o":{"x":-1.5,"y":false},"o~":7,"m":{"size":2}}`

var exprCases = map[string]string{
	`$.n[?@ in [2.0,6]]`:                     `2 6`,
	`$.n[?@ in [6]]`:                         `6`,
	`$.n[?!(@ > 1) || @ nin $.n[:2]]`:        `1 6`,
	`$.n[?(@ + 1) * 2 == 7-1]`:               `2`,
	`$.l[?@ subsetof $.n]`:                   `[1] []`,
	`$.l[?@ noneof [9] && @ empty false]`:    `[1]`,
	`$[?@ == {'y':false,"x":-1.5}].x`:        `-1.5`,
	`$.s[?@ size 1]`:                         `"é"`,
	`$.s[?search(@, "b") && !match(@, "b")]`: `"ab"`,
	`$.n.avg() + count($.l[*])`:              `6.0`,
	`$.l[1].stddev()`:                        `4.0`,
	`.o.x.floor().abs()`:                     `2`,
	`-($.n.index(-1) % 4)`:                   `-2`,
	`$.n.first() % 0`:                        ``,
	`$.s.sum()`:                              ``,
	`concat($.s[0], '!')`:                    `"ab!"`,
	`$["o"]~`:                                `"x" "y"`,
	`$[?(@ size > 1)].size`:                  `2`,
	`$.o~`:                                   `7`,
	`$.n.append($.o.keys())`:                 `1 2 6 ["x","y"]`,
}

func TestExpressions(t *testing.T) {
	root := mustParse(t, exprDocument).Root()
	var p Path
	for path, want := range exprCases {
		require.NoError(t, p.Compile([]byte(path)), path)
		var got []string
		_, err := new(Query).Each(root, &p, func(_ int, v Node) { got = append(got, textOf(v)) })
		require.NoError(t, err, path)
		require.Equal(t, want, strings.Join(got, " "), path)
	}
	for _, path := range []string{"", " ", "$.n +", "$[?@ in [1}]", "$[?@ inn 1]", "$[?" + strings.Repeat("!", 100) + "@]"} {
		require.Error(t, p.Compile([]byte(path)), path)
	}
	require.NoError(t, p.Compile([]byte("$[?$.sum() < 0]")))
	_, err := new(Query).Select(mustParse(t, "["+strings.Repeat("1,", 5000)+"1]").Root(), &p)
	require.ErrorIs(t, err, errTooExpensive)
}

func TestArgumentsShareTheMatchLimit(t *testing.T) {
	root := mustParse(t, exprDocument).Root()
	for path, want := range map[string]error{
		"f($.n[*], $.n[*], $.n[*])":                     errTooManyMatches,
		"append($.n[*], f($.n[*], $.n[*]))":             errTooManyMatches,
		"count($.n[*]) + count($.n[*]) + count($.n[*])": nil,
		"$..[?@ in $.n[*]]":                             nil,
	} {
		var p Path
		require.NoError(t, p.Compile([]byte(path)))
		q := Query{held: maxMatches - 8}
		_, err := q.Select(root, &p)
		require.ErrorIs(t, err, want, path)
	}
}

func FuzzExpression(f *testing.F) {
	for path := range exprCases {
		f.Add(path)
	}
	root := mustParse(f, exprDocument).Root()
	f.Fuzz(func(t *testing.T, path string) {
		var p Path
		if p.Compile([]byte(path)) == nil {
			matches, _ := new(Query).Select(root, &p)
			for _, m := range matches {
				requireStable(t, m.Node)
			}
		}
	})
}
