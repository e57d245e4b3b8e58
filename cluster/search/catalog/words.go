package catalog

import (
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp"
)

// This file has the synonyms of the indexes and the dictionaries of FT.SPELLCHECK.

// The limits of the dictionaries. Synonyms count toward MaxBytes.
const (
	MaxDictionaries    = 1024
	MaxDictionaryBytes = 2 << 20 // of all
)

// synonymsCommand is the stored form of all synonyms of an index. Clients cannot send it.
const synonymsCommand = "FT._SYNONYMS"

// Dictionary returns a dictionary, which is empty if it does not exist.
func (c Catalog) Dictionary(name string) ft.Dictionary { return c.dictionaries[name] }

// Dictionaries returns the number of dictionaries.
func (c Catalog) Dictionaries() int { return len(c.dictionaries) }

// HasWords reports whether there are synonyms or dictionaries, which release 0.11.0 cannot read.
func (c Catalog) HasWords() bool {
	for _, x := range c.indexes {
		if x.Synonyms.Bytes() > 0 {
			return true
		}
	}
	return len(c.dictionaries) > 0
}

// SameDictionaries reports whether both have the same dictionaries.
func (c Catalog) SameDictionaries(other Catalog) bool {
	return maps.EqualFunc(c.dictionaries, other.dictionaries, ft.Dictionary.Equal)
}

// setSynonyms gives an index the result of a parser.
func (c Catalog) setSynonyms(x *Index, parse func(args [][]byte) (ft.Synonyms, error), args [][]byte) error {
	next := *x
	var err error
	if next.Synonyms, err = parse(args); err != nil {
		return err
	}
	if grown := next.Synonyms.Bytes() - x.Synonyms.Bytes(); grown > 0 && c.definitionBytes()+grown > MaxBytes {
		return resp.Errorf("ERR the synonyms exceed the limit of %d bytes for all definitions", MaxBytes)
	}
	c.indexes[x.Name] = &next
	return nil
}

// setDictionary replaces a dictionary, or deletes it if d is empty.
func (c Catalog) setDictionary(name string, d ft.Dictionary) error {
	old := c.dictionaries[name]
	if d.Len() == 0 {
		delete(c.dictionaries, name)
		return nil
	}
	c.dictionaries[name] = d
	err := c.checkDictionaryLimits()
	if err != nil {
		delete(c.dictionaries, name)
		if old.Len() > 0 {
			c.dictionaries[name] = old
		}
	}
	return err
}

func (c Catalog) checkDictionaryLimits() error {
	size := 0
	for name, d := range c.dictionaries {
		size += len(name) + d.Bytes()
	}
	if size > MaxDictionaryBytes || len(c.dictionaries) > MaxDictionaries {
		return resp.Errorf("ERR the limit is %d dictionaries with %d bytes in all", MaxDictionaries, MaxDictionaryBytes)
	}
	return nil
}

// wordCommands returns the stored form of the synonyms and the dictionaries.
func (c Catalog) wordCommands() (commands [][][]byte) {
	for _, x := range c.Indexes() {
		if x.Synonyms.Bytes() > 0 {
			commands = append(commands, append([][]byte{[]byte(synonymsCommand), []byte(x.Name)}, x.Synonyms.Args()...))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.dictionaries)) {
		commands = append(commands, append([][]byte{[]byte("FT.DICTADD"), []byte(name)}, c.dictionaries[name].Words()...))
	}
	return commands
}

// dictionaryChanges returns the commands that delete the dictionaries that next lacks, and reports whether next has a new or changed one.
func (c Catalog) dictionaryChanges(next Catalog) (deletions [][]string, changed bool) {
	for _, name := range slices.Sorted(maps.Keys(c.dictionaries)) {
		if next.dictionaries[name].Len() == 0 {
			argv := []string{"FT.DICTDEL", name}
			for _, word := range c.dictionaries[name].Words() {
				argv = append(argv, string(word))
			}
			deletions = append(deletions, argv)
		}
	}
	for name, d := range next.dictionaries {
		changed = changed || !d.Equal(c.dictionaries[name])
	}
	return deletions, changed
}
