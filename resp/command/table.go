package command

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// Table is the set of commands a node knows. It is immutable.
type Table struct {
	byName   map[string]*Command // upper-case name, top level; renamed commands under their new name
	original map[string]*Command // byName before the renames
	commands []*Command          // top level, by name
	all      []*Command          // with subcommands; index is Command.ID
	modules  []*Module
}

// Rename gives the command that is called From at that moment the name To; an empty one removes it
// (directive rename-command).
type Rename struct{ From, To string }

// RenameError is why one of the renames cannot be done.
type RenameError struct {
	At  int // in the list
	Why string
}

func (e *RenameError) Error() string { return e.Why }

// New builds the table of the given families. It refuses entries that contradict
// themselves or each other, naming the entry and the contradiction.
func New(renames []Rename, families ...[]Command) (*Table, error) {
	t := &Table{byName: map[string]*Command{}}
	if err := t.collect(families); err != nil {
		return nil, err
	}
	for _, c := range t.commands {
		if err := t.adopt(c, nil); err != nil {
			return nil, err
		}
	}
	t.original = maps.Clone(t.byName)
	for i, r := range renames { // in order: the name that one gives up, the next may take
		from, to := strings.ToUpper(r.From), strings.ToUpper(r.To)
		c := t.byName[from]
		if c == nil {
			return nil, &RenameError{i, "No such command in rename-command"}
		}
		delete(t.byName, from)
		if to == "" {
			continue
		}
		if t.byName[to] != nil {
			return nil, &RenameError{i, "Target command name already exists"}
		}
		t.byName[to] = c
	}
	t.modules = modulesOf(t.commands)
	sort.Slice(t.commands, func(i, j int) bool { return t.commands[i].Name < t.commands[j].Name })
	for _, c := range t.commands {
		t.number(c)
		sort.Slice(c.Sub, func(i, j int) bool { return c.Sub[i].Name < c.Sub[j].Name })
		c.subs = map[string]*Command{}
		for i := range c.Sub {
			s := &c.Sub[i]
			c.subs[s.Name] = s
			t.number(s)
		}
	}
	return t, nil
}

// collect enters the top-level commands, and adds the entries that name a Container to its subcommands.
func (t *Table) collect(families [][]Command) error {
	var subs []Command
	for _, family := range families {
		for i := range family {
			switch c := &family[i]; {
			case c.Container != "":
				subs = append(subs, *c)
			case t.byName[c.Name] != nil:
				return fmt.Errorf("command %s: entered twice", c.Name)
			default:
				t.byName[c.Name] = c
				t.commands = append(t.commands, c)
			}
		}
	}
	for _, sub := range subs {
		c := t.byName[sub.Container]
		if c == nil || len(c.Sub) == 0 {
			return fmt.Errorf("command %s|%s: no such container", sub.Container, sub.Name)
		}
		c.Sub = append(slices.Clip(c.Sub), sub)
	}
	return nil
}

func (t *Table) number(c *Command) {
	c.id = len(t.all)
	t.all = append(t.all, c)
}

func (t *Table) adopt(c, parent *Command) error {
	c.parent = parent
	c.full = c.Name
	if parent != nil {
		c.full = parent.Name + "|" + c.Name
	}
	c.lower = strings.ToLower(c.full)
	if c.Name == "" || c.Name != strings.ToUpper(c.Name) {
		return fmt.Errorf("command %q: the name must be upper case", c.Name)
	}
	var err error
	if c.grammar, err = parseGrammar(c.Args); err != nil {
		return fmt.Errorf("command %s: %w", c.full, err)
	}
	if c.Reply != "" {
		if c.schema, err = parseSchema(c.Reply); err != nil {
			return fmt.Errorf("command %s: %w", c.full, err)
		}
	}
	if c.parent != nil {
		c.Module = c.parent.Module
	}
	c.deriveCategories()
	c.deriveSoleKey()
	c.deriveDistribution()
	if err := c.check(); err != nil {
		return err
	}
	seen := map[string]bool{}
	for i := range c.Sub {
		s := &c.Sub[i]
		if seen[s.Name] {
			return fmt.Errorf("command %s|%s: entered twice", c.Name, s.Name)
		}
		seen[s.Name] = true
		if err := t.adopt(s, c); err != nil {
			return err
		}
	}
	return nil
}

// Commands are the top-level entries by name.
func (t *Table) Commands() []*Command { return t.commands }

// All are all entries, subcommands behind their container; the index is Command.ID.
func (t *Table) All() []*Command { return t.all }

// Len is the number of entries with subcommands.
func (t *Table) Len() int { return len(t.all) }

// Get returns the entry called name: "get", "config|get" in any case, or nil.
func (t *Table) Get(name string) *Command {
	head, sub, two := strings.Cut(strings.ToUpper(name), "|")
	c := t.byName[head]
	if c != nil && two {
		return c.subs[sub]
	}
	return c
}

// longestName bounds the names worth looking up; longer ones are unknown.
const longestName = 64

// Find returns the entry that the call argv runs, or the error a client gets when there is
// none. It checks the arity too. It does not allocate when it succeeds.
func (t *Table) Find(argv [][]byte) (*Command, resp.Error) {
	var buf [longestName]byte
	name := upper(argv[0], &buf)
	c := t.byName[string(name)]
	if c == nil && bytes.HasPrefix(name, []byte("_FT.")) { // as Redis 8 journals its search commands
		c = t.byName[string(name[1:])]
	}
	if c == nil {
		return nil, unknownCommand(argv)
	}
	if len(c.Sub) > 0 {
		if len(argv) > 1 {
			s := c.subs[string(upper(argv[1], &buf))]
			if s == nil && c.Run == nil {
				return nil, withUnsupportedFeature(resp.ErrUnknownSubcommand(c.lower, argv[1]), c.lower+"|"+string(upper(argv[1], &buf)))
			}
			if s != nil {
				c = s
			}
		}
	}
	if c.Run == nil || !c.ArityOK(len(argv)) {
		return c, resp.ErrWrongArgs(c.lower)
	}
	return c, ""
}

// FindJournaled is Find for a command of the journal, where commands that the server generates keep their original names.
func (t *Table) FindJournaled(argv [][]byte) (*Command, resp.Error) {
	c, refusal := t.Find(argv)
	if c == nil {
		return (&Table{byName: t.original}).Find(argv)
	}
	return c, refusal
}

// Finder is a cache of a Table's recently used commands, by their names as the client spelled them. It belongs to one goroutine.
type Finder struct {
	t      *Table
	recent [1 << finderBits]finderEntry
}

const finderBits = 6

type finderEntry struct {
	cmd  *Command // has no subcommands
	name packedName
}

// packedName identifies a name of up to 16 bytes by its length and its first and last bytes, which may overlap.
type packedName struct{ head, tail, size uint64 }

// packName reports false for a name that is empty or too long.
func packName(b []byte) (packedName, bool) {
	n := len(b)
	switch {
	case n == 0 || n > 16:
		return packedName{}, false
	case n < 4:
		return packedName{uint64(b[0]) | uint64(b[n/2])<<8, uint64(b[n-1]), uint64(n)}, true
	case n < 8:
		return packedName{uint64(binary.LittleEndian.Uint32(b)), uint64(binary.LittleEndian.Uint32(b[n-4:])), uint64(n)}, true
	}
	return packedName{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[n-8:]), uint64(n)}, true
}

// NewFinder returns a Finder in t.
func NewFinder(t *Table) Finder { return Finder{t: t} }

// Find is Table.Find.
func (f *Finder) Find(argv [][]byte) (*Command, resp.Error) {
	name, ok := packName(argv[0])
	if !ok {
		return f.t.Find(argv)
	}
	const golden = 0x9e3779b97f4a7c15
	e := &f.recent[(name.head*golden+name.tail)*golden>>(64-finderBits)]
	if e.name == name && e.cmd.ArityOK(len(argv)) {
		return e.cmd, ""
	}
	c, err := f.t.Find(argv)
	if err == "" && c.parent == nil && len(c.Sub) == 0 {
		e.cmd, e.name = c, name
	}
	return c, err
}

// upper folds name into buf; names too long to be in any table fold to nothing.
func upper(name []byte, buf *[longestName]byte) []byte {
	if len(name) > len(buf) {
		return nil
	}
	for i, b := range name {
		if 'a' <= b && b <= 'z' {
			b -= 'a' - 'A'
		}
		buf[i] = b
	}
	return buf[:len(name)]
}
