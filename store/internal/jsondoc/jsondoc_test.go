package jsondoc

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func textOf(n Node) string {
	p := Printer{Limit: math.MaxInt}
	p.Print(n)
	return string(p.Buf)
}

func mustParse(t testing.TB, text string) *Doc {
	var b Builder
	_, err := b.Parse([]byte(text), Float64)
	require.NoError(t, err)
	return b.Document()
}

func TestParseAndPrint(t *testing.T) {
	long := strings.Repeat("é", maxInline)
	for text, want := range map[string]string{
		` [ 0, 63, 64, -1, -128, -129, 128, 9223372036854775807, -9223372036854775808, 18446744073709551615 ] `: "",
		`[1.0,-0,1e2,1.10,1e16,1e15,1e-5,1.5e-7,18446744073709551616]`:                                          "[1.0,-0.0,100.0,1.1,1e16,1000000000000000.0,0.00001,1.5e-7,1.8446744073709552e19]",
		`"\u00e9\ud83d\ude00\/\u0001\n<\u007f"`:                                                                 "\"é😀/\\u0001\\n<\x7f\"",
		`{"b":1,"a":{},"":[],"b":[null,true,false]}`:                                                            `{"b":[null,true,false],"a":{},"":[]}`,
		`{"a":"` + long + `","` + long + `":1,"b":2,"a":3,"` + long + `":4}`:                                    `{"a":3,"` + long + `":4,"b":2}`,
		strings.Repeat("[", MaxDepth) + strings.Repeat("]", MaxDepth):                                           "",
	} {
		if want == "" {
			want = strings.ReplaceAll(text, " ", "")
		}
		require.Equal(t, want, textOf(mustParse(t, text).Root()))
	}
	for _, text := range []string{"", " ", "1 2", "[1,]", "{1:2}", "{[]:2}", `{"a"}`, "1e999", "nul", "\"\xff\"", `"\ud800"`, "]", strings.Repeat("[", MaxDepth+1)} {
		_, err := new(Builder).Parse([]byte(text), Float64)
		require.Error(t, err, text)
	}
}

var cborCases = map[string]string{
	"a3616201616182f5f6616320":             `{"b":1,"a":[true,null],"c":-1}`,
	"83f93e00fa3fc00000fb3fb999999999999a": `[1.5,1.5,0.1]`,
	"1bffffffffffffffff":                   `18446744073709551615`,
	"d8404201ff":                           `[1,255]`,
	"d84d44ffff0001":                       `[-1,256]`,
	"d85442cd34":                           `[0.300048828125]`,
	"d855449a99993e":                       `[0.30000001192092896]`,
	"da00010000429a3e":                     `[0.30078125]`,
	"d856489a9999999999b93f":               `[0.1]`,

	"": "", "a10101": "", "4100": "", "f97e00": "", "d85543000000": "", "c100": "", "9f01ff": "", "9affffffff": "", "f7": "", "61ff": "",
}

func TestParseCBOR(t *testing.T) {
	for input, want := range cborCases {
		data, err := hex.DecodeString(input)
		require.NoError(t, err)
		var b Builder
		if err := b.ParseCBOR(data); want == "" {
			require.Error(t, err, input)
		} else {
			require.NoError(t, err, input)
			require.Equal(t, want, textOf(b.Document().Root()))
		}
	}
}

// model is a JSON value as a plain tree.
type model struct {
	kind     Kind
	text     string // of a string, unquoted, or of an integer
	names    []string
	children []*model
}

func (m *model) String() string {
	parts := make([]string, len(m.children))
	for i, child := range m.children {
		parts[i] = child.String()
		if m.kind == Object {
			parts[i] = `"` + m.names[i] + `":` + parts[i]
		}
	}
	return map[Kind]string{Integer: m.text, String: `"` + m.text + `"`}[m.kind] +
		map[Kind]string{Array: "[" + strings.Join(parts, ",") + "]", Object: "{" + strings.Join(parts, ",") + "}"}[m.kind]
}

func randomModel(r *rand.Rand, depth int) *model {
	size := func(large int) int {
		if r.IntN(1+3*depth*depth) == 0 {
			return r.IntN(large)
		}
		return r.IntN(4)
	}
	m := &model{kind: []Kind{Integer, String, Array, Object}[r.IntN(4)]}
	switch {
	case m.kind == String:
		m.text = strings.Repeat("aé", size(3000))
	case m.kind == Integer || depth > 1:
		m.kind, m.text = Integer, strconv.FormatInt(int64(r.Uint64())>>r.IntN(64), 10)
	default:
		for range size(400) {
			m.names, m.children = append(m.names, fmt.Sprint("n", r.Uint64())), append(m.children, randomModel(r, depth+1+r.IntN(20)))
		}
	}
	return m
}

// editRandomly makes the same change to the model and the document.
func editRandomly(t *testing.T, r *rand.Rand, m *model, e *Editor) {
	var at Location
	keyOf := func(i int) key {
		if m.kind == Object {
			return key{name: []byte(m.names[i]), named: true}
		}
		return key{index: i}
	}
	for len(m.children) > 0 && (len(at) == 0 || r.IntN(3) == 0) {
		i := r.IntN(len(m.children))
		at, m = at.with(keyOf(i)), m.children[i]
	}
	added := randomModel(r, r.IntN(3))
	v, i := mustParse(t, added.String()).Root(), r.IntN(len(m.children)+1)
	switch op := r.IntN(40); {
	case op == 0 || m.kind == Integer:
		require.True(t, e.Set(at, v))
		*m = *added
	case m.kind == String:
		text := strings.Repeat("é", r.IntN(1<<r.IntN(12)))
		e.AppendText(at, []byte(text))
		m.text += text
	case op < 12 && i < len(m.children):
		for n := r.IntN(1 << r.IntN(9)); n >= 0 && i < len(m.children); n-- {
			e.Delete(at.with(keyOf(i)))
			if last := len(m.children) - 1; m.kind == Object {
				m.names[i], m.children[i] = m.names[last], m.children[last]
				m.names, m.children = m.names[:last], m.children[:last]
				continue
			}
			m.names, m.children = slices.Delete(m.names, i, i+1), slices.Delete(m.children, i, i+1)
		}
	case op < 18 && m.kind == Array:
		n := r.IntN(len(m.children) - i + 1)
		e.Remove(at, i, n)
		m.names, m.children = slices.Delete(m.names, i, i+n), slices.Delete(m.children, i, i+n)
	case m.kind == Array:
		values, models := []Node{v}, []*model{added}
		for n := range r.IntN(1 << r.IntN(9)) {
			values, models = append(values, Node{b: appendInt(nil, int64(n))}), append(models, &model{kind: Integer, text: strconv.Itoa(n)})
		}
		e.Insert(at, i, values)
		m.names, m.children = append(m.names, make([]string, len(models))...), slices.Insert(m.children, i, models...)
	default:
		m.names, m.children = append(m.names, fmt.Sprint("n", r.Uint64())), append(m.children, added)
		require.True(t, e.Set(at.with(keyOf(len(m.names)-1)), v))
	}
}

func TestEditsMatchModel(t *testing.T) {
	for seed := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, 1))
		m := &model{kind: Array, names: make([]string, 3), children: []*model{{kind: Array}, {kind: Object}, randomModel(r, 0)}}
		e := Editor{Doc: mustParse(t, m.String())}
		for range 10 {
			clone, before := e.Doc.Clone(), m.String()
			for range 40 {
				editRandomly(t, r, m, &e)
			}
			root, want := e.Doc.Root(), m.String()
			require.True(t, want == textOf(root), "seed %d", seed)
			require.True(t, before == textOf(clone.Root()), "seed %d: an edit reached a clone", seed)
			require.Equal(t, root.DocumentBytes(), root.MemBytes(), "seed %d: a block has leaked", seed)
			fresh := mustParse(t, want).Root()
			require.True(t, fresh.Equal(root) && fresh.Hash() == root.Hash(), "seed %d: the layout is visible", seed)
		}
	}
}

func TestEditAfterCloneCopiesFewBlocks(t *testing.T) {
	var members []string
	for i := range 20000 {
		members = append(members, fmt.Sprintf(`"m%d":[%d]`, i, i))
	}
	e := Editor{Doc: mustParse(t, `{"o":{`+strings.Join(members, ",")+`}}`)}
	clone := e.Doc.Clone()
	object := Location{}.with(key{name: []byte("o"), named: true})
	e.Set(slices.Clip(object).with(key{name: []byte("new"), named: true}), Node{b: []byte{tagTrue}})
	e.Delete(slices.Clip(object).with(key{name: []byte("m9000"), named: true}))
	var copied int64
	for h, b := range e.Doc.blocks {
		if b != nil && (h >= len(clone.blocks) || b != clone.blocks[h]) {
			copied += b.Size()
		}
	}
	require.Less(t, copied, e.Doc.MemBytes()/16)
}

const store = `{"a":[1,2.5,{"a":3,"s":"Foo"},"x",[4]],"n":{"a":{"a":null}},"a-b:1":true,"q\"":2,"re":"^F"}`

var pathCases = map[string]string{
	`$.a-b:1`: `true`, `a.[0]`: `1`, `["a"][-1]`: `[4]`, `$['q"']`: `2`, `$["q\""]`: `2`, `$.a[-9]`: `1`, `$.a[9]`: ``, `$a`: ``,
	`$..a[0]`: `1`, `..a.a`: `null`, `$.a..*`: `1 2.5 {"a":3,"s":"Foo"} "x" [4] 3 "Foo" 4`,
	`$.a[1,0,1]`: `2.5 1 2.5`, `$.a[:2]`: `1 2.5`, `$.a[-2:]`: `"x" [4]`, `$.a[1::2]`: `2.5 "x"`, `$.a[3:1]`: ``, `$[ 're' , "a-b:1" ]`: `"^F" true`,
	`$.a[?@>1]`: `2.5`, `$.a[?(@ <= 1.0 || @ == 'x')]`: `1 "x"`, `$.a[?@.s].a`: `3`, `$.a[?@.a!=3 && @>=2]`: `2.5`,
	`$.a[?(@.s=~$.re)].a`: `3`, `$.a[?@.s=~"(?i)^foo$"].a`: `3`, `$.a[?@=~"("]`: ``, `$.n[?@.a==null]`: `{"a":null}`,
	`$.a[?@[?@==4]]`: `[4]`, `$.a[?@.*==3].s`: `"Foo"`, `$.a[?(@==1||@==2.5)&&@>2]`: `2.5`, `$[?@==$.n].a`: `{"a":null}`,
}

func TestPaths(t *testing.T) {
	root := mustParse(t, store).Root()
	var p Path
	var q Query
	for path, want := range pathCases {
		require.NoError(t, p.Compile([]byte(path)), path)
		matches, err := q.Locate(root, &p)
		require.NoError(t, err)
		var got []string
		for _, m := range matches {
			got = append(got, textOf(root.At(m.Location)))
		}
		require.Equal(t, want, strings.Join(got, " "), path)
	}
	for _, path := range []string{
		"", "$.", "$..", "$[", "$[]", "$.a b", "$[1:2:0]", "$['a]", `$["\n"]`, "$[?]", "$[?(@]", "$[?@==]", "$.\xff",
		"$[?" + strings.Repeat("(", 100) + "@" + strings.Repeat(")", 100) + "]", strings.Repeat(".a", MaxPathBytes),
	} {
		require.Error(t, p.Compile([]byte(path)), path)
	}
}

func TestExpensivePathsAreRefused(t *testing.T) {
	deep := strings.Repeat("[", 100) + strings.Repeat("]", 100)
	for path, doc := range map[string]string{
		"$" + strings.Repeat("..*", 30) + ".x":              deep,
		"$" + strings.Repeat("[0,0]", 60) + ".x":            deep,
		`$[?@=~"` + strings.Repeat("a{0,900}", 100) + `b"]`: `["` + strings.Repeat("a", 1<<16) + `"]`,
	} {
		var p Path
		require.NoError(t, p.Compile([]byte(path)))
		_, err := new(Query).Select(mustParse(t, doc).Root(), &p)
		require.ErrorIs(t, err, errTooExpensive)
	}
}

// requireStable checks that printing and parsing preserve a document.
func requireStable(t *testing.T, root Node) {
	text := textOf(root)
	again := mustParse(t, text).Root()
	require.Equal(t, text, textOf(again))
	require.Equal(t, root.Hash(), again.Hash())
	require.Equal(t, root.DocumentBytes(), root.MemBytes())
}

func FuzzParse(f *testing.F) {
	f.Add(store, uint8(0))
	f.Add(`[0.1,-1e-7,65504.0,"\u00e9",{"a":1,"a":2}]`, uint8(2))
	f.Fuzz(func(t *testing.T, text string, precision uint8) {
		var b Builder
		if _, err := b.Parse([]byte(text), Precision(precision%4)); err == nil {
			require.True(t, json.Valid([]byte(text)) && utf8.ValidString(text))
			requireStable(t, b.Document().Root())
		}
	})
}

func FuzzCBOR(f *testing.F) {
	for input := range cborCases {
		data, _ := hex.DecodeString(input)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var b Builder
		if b.ParseCBOR(data) == nil {
			requireStable(t, b.Document().Root())
		}
	})
}

func FuzzPath(f *testing.F) {
	for path := range pathCases {
		f.Add(path)
	}
	root := mustParse(f, store).Root()
	f.Fuzz(func(t *testing.T, path string) {
		var p Path
		if p.Compile([]byte(path)) != nil {
			return
		}
		matches, _ := new(Query).Locate(root, &p)
		for _, m := range matches {
			require.True(t, m.Equal(root.At(m.Location)))
		}
	})
}
