// Package catalog holds the definitions, aliases and synonyms of search indexes, the dictionaries, the commands that change them, and
// their stored form. The server and the tools share it. It knows no documents and performs no I/O.
package catalog

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp"
)

// SectionName is the catalog's member in a metadata record.
const SectionName = "search"

// The limits of a catalog.
const (
	MaxIndexes    = 1024
	MaxAliases    = 1024
	MaxAliasBytes = 512
	MaxBytes      = 2 << 20 // of all definitions
)

// Libraries match these texts.
const (
	ErrUnknownIndex resp.Error = "Unknown index name"
	errIndexExists  resp.Error = "Index already exists"
	errAliasExists  resp.Error = "Alias already exists"
	errAliasIsIndex resp.Error = "Alias conflicts with an existing index name"
	errUnknownAlias resp.Error = "Alias does not exist"
)

// Index is an immutable definition.
type Index struct {
	*ft.Definition
	Digest   string // identifies the definition between nodes; it leaves the synonyms out, because they need no rebuild
	Synonyms ft.Synonyms
	bytes    int
}

func (x *Index) equal(y *Index) bool {
	return x == y || y != nil && x.Digest == y.Digest && x.Synonyms.Equal(y.Synonyms)
}

// Catalog is immutable. The zero value is empty.
type Catalog struct {
	indexes      map[string]*Index
	aliases      map[string]string
	dictionaries map[string]ft.Dictionary // none is empty
}

// Find returns the index with a name or an alias, or nil.
func (c Catalog) Find(name string) *Index {
	if target, ok := c.aliases[name]; ok {
		name = target
	}
	return c.indexes[name]
}

// Len returns the number of indexes.
func (c Catalog) Len() int { return len(c.indexes) }

// Empty reports whether there is neither an index nor a dictionary.
func (c Catalog) Empty() bool { return len(c.indexes)+len(c.dictionaries) == 0 }

// Indexes returns the indexes, sorted by name.
func (c Catalog) Indexes() []*Index {
	return slices.SortedFunc(maps.Values(c.indexes), func(a, b *Index) int { return strings.Compare(a.Name, b.Name) })
}

func (c Catalog) clone() Catalog {
	next := Catalog{map[string]*Index{}, map[string]string{}, map[string]ft.Dictionary{}}
	maps.Copy(next.dictionaries, c.dictionaries)
	maps.Copy(next.indexes, c.indexes)
	maps.Copy(next.aliases, c.aliases)
	return next
}

// Apply returns the catalog after a command, or c and a resp.Error. It accepts the conditional forms that Redis replicates.
func (c Catalog) Apply(name string, args [][]byte) (Catalog, error) {
	next := c.clone()
	if err := next.apply(name, args); err != nil {
		return c, err
	}
	if err := next.checkLimits(); err != nil {
		return c, err
	}
	return next, nil
}

func (c Catalog) definitionBytes() (size int) {
	for _, x := range c.indexes {
		size += x.bytes + x.Synonyms.Bytes()
	}
	return size
}

func (c Catalog) checkLimits() error {
	if c.definitionBytes() > MaxBytes || len(c.indexes) > MaxIndexes || len(c.aliases) > MaxAliases {
		return resp.Errorf("ERR the limit is %d indexes, %d aliases and %d bytes of definitions", MaxIndexes, MaxAliases, MaxBytes)
	}
	return c.checkDictionaryLimits()
}

// apply changes c in place, unless it fails.
func (c Catalog) apply(name string, args [][]byte) error {
	verb := strings.TrimPrefix(strings.TrimPrefix(strings.TrimPrefix(name, "_"), "FT."), "_")
	verb, _, conditional := strings.Cut(verb, "IF")
	if len(args) == 0 {
		return resp.ErrSyntax
	}
	err := c.edit(verb, args)
	if conditional && err != nil && (slices.Contains([]error{ErrUnknownIndex, errIndexExists, errAliasExists, errAliasIsIndex, errUnknownAlias}, err) ||
		verb == "ALTER" && strings.HasPrefix(err.Error(), "Duplicate field")) {
		return nil
	}
	return err
}

func (c Catalog) edit(verb string, args [][]byte) error {
	name := string(args[0])
	x := c.Find(name)
	_, isAlias := c.aliases[name]
	if x == nil && slices.Contains([]string{"ALTER", "DROP", "DROPINDEX", "SYNUPDATE", "SYNONYMS"}, verb) {
		return ErrUnknownIndex
	}
	switch verb {
	case "CREATE":
		if x != nil {
			return errIndexExists
		}
		return c.put(ft.ParseCreate(args))
	case "ALTER":
		return c.put(x.Alter(args))
	case "DROP", "DROPINDEX":
		c.drop(x.Name)
	case "SYNUPDATE":
		return c.setSynonyms(x, x.Synonyms.Update, args[1:])
	case "SYNONYMS":
		return c.setSynonyms(x, ft.ParseSynonyms, args[1:])
	case "DICTADD":
		return c.setDictionary(name, c.dictionaries[name].With(args[1:]))
	case "DICTDEL":
		return c.setDictionary(name, c.dictionaries[name].Without(args[1:]))
	case "ALIASADD", "ALIASUPDATE":
		switch {
		case len(args) != 2:
			return resp.ErrSyntax
		case len(name) > MaxAliasBytes:
			return resp.Errorf("ERR the alias exceeds the limit of %d bytes", MaxAliasBytes)
		case c.indexes[string(args[1])] == nil:
			return ErrUnknownIndex
		case isAlias && verb == "ALIASADD":
			return errAliasExists
		case x != nil && !isAlias:
			return errAliasIsIndex
		}
		c.aliases[name] = string(args[1])
	case "ALIASDEL":
		if !isAlias {
			return errUnknownAlias
		}
		delete(c.aliases, name)
	case "RESTORE":
		return c.restore(args)
	default:
		return ft.Unsupported("FT." + verb)
	}
	return nil
}

// put keeps the synonyms of the index that it replaces.
func (c Catalog) put(d *ft.Definition, err error) error {
	if err == nil {
		encoded := resp.AppendCommand(nil, d.Args()...)
		sum := sha256.Sum256(encoded)
		x := &Index{Definition: d, Digest: hex.EncodeToString(sum[:16]), bytes: len(encoded)}
		if old := c.indexes[d.Name]; old != nil {
			x.Synonyms = old.Synonyms
		}
		c.indexes[d.Name] = x
	}
	return err
}

func (c Catalog) drop(name string) {
	delete(c.indexes, name)
	maps.DeleteFunc(c.aliases, func(_, target string) bool { return target == name })
}

func (c Catalog) restore(args [][]byte) error {
	if len(args) > 2 || len(args) == 2 && !strings.EqualFold(string(args[1]), "FLUSH") {
		return resp.ErrSyntax
	}
	saved, err := Decode(args[0])
	if err != nil {
		return resp.Errorf("ERR %v", err)
	}
	if len(args) == 2 {
		clear(c.indexes)
		clear(c.aliases)
		clear(c.dictionaries)
	}
	c.merge(saved)
	return nil
}

// With returns c with the indexes, aliases and dictionaries of other, which replace those of the same name.
func (c Catalog) With(other Catalog) Catalog {
	c = c.clone()
	c.merge(other)
	return c
}

func (c Catalog) merge(other Catalog) {
	maps.Copy(c.dictionaries, other.dictionaries)
	for name, x := range other.indexes {
		delete(c.aliases, name)
		c.indexes[name] = x
	}
	for alias, target := range other.aliases {
		c.drop(alias)
		c.aliases[alias] = target
	}
}

func (c Catalog) names() []string {
	return append(slices.Sorted(maps.Keys(c.aliases)), slices.Sorted(maps.Keys(c.indexes))...)
}

// Replaced returns the indexes that a name or an alias refers to in c, but not in other.
func (c Catalog) Replaced(other Catalog) (indexes []*Index) {
	for _, name := range c.names() {
		if x := c.Find(name); !x.equal(other.Find(name)) {
			indexes = append(indexes, x)
		}
	}
	return indexes
}

// NamedIn returns the parts of c that c.With(other) replaces or removes, with those that they depend on.
func (c Catalog) NamedIn(other Catalog) Catalog {
	part := c.clone()
	for name, x := range c.indexes {
		affected := func(n string) bool { return c.Find(n) == x }
		if !slices.ContainsFunc(other.names(), affected) {
			part.drop(name)
		}
	}
	maps.DeleteFunc(part.dictionaries, func(name string, _ ft.Dictionary) bool { return other.dictionaries[name].Len() == 0 })
	return part
}

// CommandsTo returns repeatable commands that take a server from c to next, and leave its other indexes and dictionaries alone.
func (c Catalog) CommandsTo(next Catalog) [][]string {
	commands, changed := c.dictionaryChanges(next)
	for _, name := range c.names() {
		switch {
		case next.Find(name) != nil:
		case c.indexes[name] == nil:
			commands = append(commands, []string{"FT._ALIASDELIFX", name})
		default:
			commands = append(commands, []string{"FT._DROPINDEXIFX", name})
		}
	}
	if changed || len(next.Replaced(c)) > 0 {
		commands = append(commands, []string{"FT._RESTORE", string(next.Encode())})
	}
	return commands
}

// Encode returns the commands that build the catalog, as JSON.
func (c Catalog) Encode() []byte {
	commands := [][][]byte{}
	for _, x := range c.Indexes() {
		commands = append(commands, append([][]byte{[]byte("FT.CREATE")}, x.Args()...))
	}
	for _, alias := range slices.Sorted(maps.Keys(c.aliases)) {
		commands = append(commands, [][]byte{[]byte("FT.ALIASADD"), []byte(alias), []byte(c.aliases[alias])})
	}
	encoded, _ := json.Marshal(append(commands, c.wordCommands()...)) // byte slices cannot fail
	return encoded
}

// storedKinds names what each command of the stored form defines.
var storedKinds = map[string]string{
	"FT.CREATE": "search index", "FT.ALIASADD": "search index", synonymsCommand: "the synonyms of search index", "FT.DICTADD": "dictionary",
}

// Decode is the inverse of Encode. With an error, it still returns the definitions that are valid.
func Decode(encoded []byte) (Catalog, error) {
	const maxCommands = 2*MaxIndexes + MaxAliases + MaxDictionaries
	var commands [][][]byte
	if len(encoded) > 4*MaxBytes || len(encoded) > 0 && json.Unmarshal(encoded, &commands) != nil || len(commands) > maxCommands {
		return Catalog{}, errors.New("the search index definitions are invalid or too many")
	}
	c, problems := Catalog{}.clone(), []string{}
	for _, argv := range commands {
		if len(argv) < 2 || storedKinds[string(argv[0])] == "" {
			problems = append(problems, "an unknown kind of search definition")
		} else if err := c.apply(string(argv[0]), argv[1:]); err != nil {
			problems = append(problems, fmt.Sprintf("%s %.64q: %v", storedKinds[string(argv[0])], argv[1], err))
		}
	}
	if len(problems) > 0 {
		return c, errors.New(strings.Join(problems, "; "))
	}
	return c, nil
}

// change is a command in a metadata record.
type change struct {
	Command string   `json:"command"`
	Args    [][]byte `json:"args"`
}

// EncodeChange returns the stored form of a command that Apply has accepted.
func EncodeChange(name string, args [][]byte) []byte {
	encoded, _ := json.Marshal(change{name, args}) // cannot fail for this type
	return encoded
}

// Replay returns c after a result of EncodeChange, or with that of Encode. The error names what it has skipped.
func (c Catalog) Replay(encoded []byte) (Catalog, error) {
	var ch change
	if json.Unmarshal(encoded, &ch) == nil {
		return c.Apply(ch.Command, ch.Args)
	}
	saved, err := Decode(encoded)
	return c.With(saved), err
}

// InMetadata is Decode for the metadata record of a snapshot.
func InMetadata(record []byte) (Catalog, error) {
	var sections map[string]json.RawMessage
	if err := json.Unmarshal(record, &sections); err != nil {
		return Catalog{}, fmt.Errorf("invalid metadata record: %w", err)
	}
	return Decode(sections[SectionName])
}
