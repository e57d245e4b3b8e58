// Package catalog holds the definitions and aliases of search indexes, the commands that change them, and their stored form. The
// server and the tools share it. It knows no documents and performs no I/O.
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
	Digest string // identifies the definition between nodes
	bytes  int
}

// Catalog is immutable. The zero value is empty.
type Catalog struct {
	indexes map[string]*Index
	aliases map[string]string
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

// Indexes returns the indexes, sorted by name.
func (c Catalog) Indexes() []*Index {
	return slices.SortedFunc(maps.Values(c.indexes), func(a, b *Index) int { return strings.Compare(a.Name, b.Name) })
}

func (c Catalog) clone() Catalog {
	next := Catalog{map[string]*Index{}, map[string]string{}}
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

func (c Catalog) checkLimits() error {
	size := 0
	for _, x := range c.indexes {
		size += x.bytes
	}
	if size > MaxBytes || len(c.indexes) > MaxIndexes || len(c.aliases) > MaxAliases {
		return resp.Errorf("ERR the limit is %d indexes, %d aliases and %d bytes of definitions", MaxIndexes, MaxAliases, MaxBytes)
	}
	return nil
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
	switch verb {
	case "CREATE":
		if x != nil {
			return errIndexExists
		}
		return c.put(ft.ParseCreate(args))
	case "ALTER":
		if x == nil {
			return ErrUnknownIndex
		}
		return c.put(x.Alter(args))
	case "DROP", "DROPINDEX":
		if x == nil {
			return ErrUnknownIndex
		}
		c.drop(x.Name)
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

func (c Catalog) put(d *ft.Definition, err error) error {
	if err == nil {
		encoded := resp.AppendCommand(nil, d.Args()...)
		sum := sha256.Sum256(encoded)
		c.indexes[d.Name] = &Index{d, hex.EncodeToString(sum[:16]), len(encoded)}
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
	}
	c.merge(saved)
	return nil
}

// With returns c with the indexes and aliases of other, which replace those of the same name.
func (c Catalog) With(other Catalog) Catalog {
	c = c.clone()
	c.merge(other)
	return c
}

func (c Catalog) merge(other Catalog) {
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
		if x, y := c.Find(name), other.Find(name); y == nil || x.Digest != y.Digest {
			indexes = append(indexes, x)
		}
	}
	return indexes
}

// NamedIn returns the indexes and aliases of c that c.With(other) replaces or removes, with those that they depend on.
func (c Catalog) NamedIn(other Catalog) Catalog {
	part := c.clone()
	for name, x := range c.indexes {
		affected := func(n string) bool { return c.Find(n) == x }
		if !slices.ContainsFunc(other.names(), affected) {
			part.drop(name)
		}
	}
	return part
}

// CommandsTo returns repeatable commands that take a server from c to next, and leave its other indexes alone.
func (c Catalog) CommandsTo(next Catalog) (commands [][]string) {
	for _, name := range c.names() {
		switch {
		case next.Find(name) != nil:
		case c.indexes[name] == nil:
			commands = append(commands, []string{"FT._ALIASDELIFX", name})
		default:
			commands = append(commands, []string{"FT._DROPINDEXIFX", name})
		}
	}
	if len(next.Replaced(c)) > 0 {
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
	encoded, _ := json.Marshal(commands) // byte slices cannot fail
	return encoded
}

// Decode is the inverse of Encode. With an error, it still returns the definitions that are valid.
func Decode(encoded []byte) (Catalog, error) {
	var commands [][][]byte
	if len(encoded) > 4*MaxBytes || len(encoded) > 0 && json.Unmarshal(encoded, &commands) != nil || len(commands) > MaxIndexes+MaxAliases {
		return Catalog{}, errors.New("the search index definitions are invalid or too many")
	}
	c, problems := Catalog{}.clone(), []string{}
	for _, argv := range commands {
		if len(argv) < 2 || string(argv[0]) != "FT.CREATE" && string(argv[0]) != "FT.ALIASADD" {
			problems = append(problems, "an unknown kind of search definition")
		} else if err := c.apply(string(argv[0]), argv[1:]); err != nil {
			problems = append(problems, fmt.Sprintf("search index %.64q: %v", argv[1], err))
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
