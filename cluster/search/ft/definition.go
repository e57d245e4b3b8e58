package ft

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/expr"
)

// FieldType says how a field is indexed.
type FieldType uint8

// The values of FieldType.
const (
	Text FieldType = iota
	Tag
	Numeric
	Geo
	Vector
)

var fieldTypes = []string{"TEXT", "TAG", "NUMERIC", "GEO", "VECTOR"}

func (t FieldType) String() string { return fieldTypes[t] }

// Field is an attribute of a schema.
type Field struct {
	Name, Path string
	Type       FieldType

	id        int // its position in Definition.Fields and Definition.inputs
	textID    int // its position in Definition.weights
	options   option
	separator string
	vector    vectorOptions
}

type option uint8

const (
	caseSensitive option = 1 << iota
	sortable
	unnormalized
	noStem
	noIndex
	suffixTrie
	indexEmpty
	indexMissing
)

// optionNames is in the order of the bits.
var optionNames = []string{"CASESENSITIVE", "SORTABLE", "UNF", "NOSTEM", "NOINDEX", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"}

func (f *Field) has(o option) bool { return f.options&o != 0 }

// Definition is a parsed FT.CREATE. It is immutable.
type Definition struct {
	Name            string
	JSON            bool
	Prefixes        []string // at least one, which may be empty
	SkipInitialScan bool
	Fields          []Field

	args      []string
	hints     []string
	fieldIDs  map[string]int // by name
	inputs    []locator      // what Extract copies: the fields, then what the options below need
	weights   []float64      // of the text fields
	fieldBits int            // enough for a textID
	trigrams  []string       // see trigramSpaces

	filterText                string
	filter                    expr.Expression // its columns are the key and then the inputs
	language                  *language
	score                     float64
	languageField, scoreField string
	languageInput, scoreInput int
	stopWords                 map[string]bool
	customStopWords           bool
	noFrequencies             bool
}

// ParseCreate parses the arguments of FT.CREATE, starting with the name of the index.
func ParseCreate(args [][]byte) (*Definition, error) {
	a := newArguments(args, MaxDefinitionBytes)
	d := &Definition{args: a.rest, score: 1, language: findLanguage("english"), stopWords: wordSet(strings.Fields(defaultStopWords))}
	d.fieldIDs = map[string]int{}
	for d.Name = a.next(); a.more() && !a.accept("SCHEMA"); {
		d.parseOption(a)
	}
	if !a.more() {
		a.fail(errors.New("Fields arguments are missing"))
	}
	for a.more() {
		d.parseField(a)
	}
	if len(d.Prefixes) == 0 {
		d.Prefixes = []string{""}
	}
	d.fieldBits = bits.Len(uint(max(len(d.weights), 1) - 1))
	d.trigrams, d.noFrequencies = d.trigramSpaces(), slices.Contains(d.hints, "NOFREQS")
	d.languageInput, d.scoreInput = d.optionalInput(a, d.languageField), d.optionalInput(a, d.scoreField)
	if d.filterText != "" {
		a.fail(d.filter.Compile([]byte(d.filterText), func(name string) (int, error) {
			if f := d.field(name); f != nil {
				return 1 + f.id, nil
			} else if name == "__key" {
				return 0, nil
			}
			return 1 + d.addInput(a, name), nil
		}, functions, nil))
	}
	if a.err != nil {
		return nil, a.err
	}
	return d, nil
}

func (d *Definition) parseOption(a *arguments) {
	switch a.keyword() {
	case "ON":
		d.JSON = a.choice("HASH", "JSON") == 1
	case "PREFIX":
		d.Prefixes = append(d.Prefixes, a.list()...)
	case "FILTER":
		d.filterText = a.next()
	case "LANGUAGE":
		d.language = parseLanguage(a)
	case "LANGUAGE_FIELD":
		d.languageField = a.next()
	case "SCORE":
		d.score = a.float(0, 1)
	case "SCORE_FIELD":
		d.scoreField = a.next()
	case "STOPWORDS":
		d.stopWords, d.customStopWords = wordSet(a.list()), true
	case "SKIPINITIALSCAN":
		d.SkipInitialScan = true
	case "MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS":
		d.hints = append(d.hints, a.option)
	case "ASYNC": // every scan is
	case "INDEXALL":
		a.choice("ENABLE", "DISABLE")
	case "TEMPORARY", "PAYLOAD_FIELD":
		a.fail(Unsupported(a.option))
	default:
		a.unknown()
	}
}

func (d *Definition) parseField(a *arguments) {
	f := Field{Path: a.next()}
	f.Name = f.Path
	if a.accept("AS") {
		f.Name = a.next()
	}
	t := slices.Index(fieldTypes, a.keyword())
	switch {
	case a.option == "GEOSHAPE":
		a.fail(Unsupported(a.option))
	case t < 0:
		a.fail(fmt.Errorf("Invalid field type for field `%.64s`", f.Name))
	case d.field(f.Name) != nil:
		a.fail(fmt.Errorf("Duplicate field in schema - %.64s", f.Name))
	}
	f.Type, f.id = FieldType(t), d.addInput(a, f.Path)
	switch {
	case f.Type == Text:
		f.textID, d.weights = len(d.weights), append(d.weights, 1)
	case f.Type == Tag && !d.JSON:
		f.separator = ","
	case f.Type == Vector:
		f.vector = parseVectorOptions(a)
	}
	for more := true; more; {
		more = d.parseFieldOption(a, &f)
	}
	if f.has(sortable) && (d.JSON || f.Type == Numeric || f.has(caseSensitive)) {
		f.options |= unnormalized
	}
	d.Fields, d.fieldIDs[f.Name] = append(d.Fields, f), f.id
}

func (d *Definition) parseFieldOption(a *arguments, f *Field) bool {
	// No option has a type or AS as its value, so "weight NUMERIC" is the next field.
	startsField := len(a.rest) > 1 && (slices.Contains(fieldTypes, strings.ToUpper(a.rest[1])) || strings.EqualFold(a.rest[1], "AS"))
	switch i := slices.IndexFunc(optionNames, a.accept); {
	case i >= 0:
		f.options |= 1 << i
		if f.Type == Vector && f.has(^indexMissing) || f.Type != Tag && f.has(caseSensitive) {
			a.bad("Not an option of a " + f.Type.String() + " field")
		}
	case startsField:
		return false
	case f.Type == Text && a.accept("WEIGHT"):
		d.weights[f.textID] = a.float(0, math.MaxFloat32)
	case f.Type == Text && a.accept("PHONETIC"):
		a.fail(Unsupported(a.option))
	case f.Type == Tag && a.accept("SEPARATOR"):
		f.separator = a.next()
		if len(f.separator) > 1 {
			a.bad("Tag separator must be a single character")
		}
	default:
		return false
	}
	return true
}

func (d *Definition) addInput(a *arguments, path string) int {
	l, err := newLocator(path, d.JSON)
	a.fail(err)
	d.inputs = append(d.inputs, l)
	if len(d.inputs) > MaxFields {
		a.fail(errLimit("the number of fields", MaxFields))
	}
	return len(d.inputs) - 1
}

func (d *Definition) optionalInput(a *arguments, path string) int {
	if path == "" {
		return -1
	}
	return d.addInput(a, path)
}

// Alter returns d with the fields that the arguments of FT.ALTER add.
func (d *Definition) Alter(args [][]byte) (*Definition, error) {
	a := newArguments(args, MaxDefinitionBytes)
	a.next()
	a.accept("SKIPINITIALSCAN")
	if !a.accept("SCHEMA") || !a.accept("ADD") || !a.more() {
		a.fail(errors.New("ALTER must be followed by SCHEMA ADD and fields"))
		return nil, a.err
	}
	added := args[len(args)-len(a.rest):]
	if last := (Field{Type: d.Fields[len(d.Fields)-1].Type}); (&Definition{weights: []float64{1}}).parseFieldOption(a, &last) {
		return nil, resp.Errorf("ERR `%s` would be read as an option of the last field", added[0])
	}
	return ParseCreate(append(d.Args(), added...))
}

// Args returns arguments from which ParseCreate makes an equal definition.
func (d *Definition) Args() (args [][]byte) {
	for _, arg := range d.args {
		args = append(args, []byte(arg))
	}
	return args
}

// Covers reports whether a key has one of the prefixes.
func (d *Definition) Covers(key []byte) bool {
	return slices.ContainsFunc(d.Prefixes, func(p string) bool { return len(key) >= len(p) && string(key[:len(p)]) == p })
}

func (d *Definition) field(name string) *Field {
	if id, found := d.fieldIDs[name]; found {
		return &d.Fields[id]
	}
	return nil
}
