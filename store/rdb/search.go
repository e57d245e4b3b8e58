package rdb

import (
	"encoding/json"
	"strconv"
	"strings"
)

// The auxiliary records of RediSearch 2.8 to 8.12. See docs/internals/formats.md.
const (
	searchModule       = "ft_index0"
	firstSearchVersion = 23
	lastSearchVersion  = 29
	maxSearchBytes     = 64 << 20

	dictionaryModule  = "scdtype00"
	dictionaryVersion = 1
	// maxWordBytes bounds the synonyms and dictionaries of a file. A larger record would be refused with its indexes.
	maxWordBytes = 3 << 20
)

func isSearchRecord(module string, version int) bool {
	return module == searchModule && version >= firstSearchVersion && version <= lastSearchVersion ||
		module == dictionaryModule && version == dictionaryVersion
}

// searchDefinitions is what the search records of a file have defined so far.
type searchDefinitions struct {
	commands  [][][]byte
	bytes     int // of commands; each alias repeats the name of its index
	wordBytes int // of the synonyms and dictionaries among them
}

// searchItem is a tagged item of that record.
type searchItem struct {
	tag, number uint64
	text        string // also of a double
}

// readSearchRecord reads all items before it interprets them, so that an unknown layout is skipped like any module's record. The indexes
// precede the keys, and the dictionaries follow them. Each result has all definitions so far, because a caller may keep only the last.
func (r *Reader) readSearchRecord(rec *Record, module string, version int) (found bool, err error) {
	p := searchParser{version: version, searchDefinitions: r.search}
	for size := 0; ; {
		item, err := r.d.searchItem()
		if err != nil {
			return false, err
		} else if item.tag == moduleEnd {
			break
		}
		size += 32 + len(item.text)
		if size <= maxSearchBytes {
			p.items = append(p.items, item)
		}
	}
	p.uint() // when to load it
	if module == searchModule {
		p.repeat(p.index)
	} else if len(p.items) > 0 { // older versions also write an empty record before the keys
		p.repeat(p.dictionary)
	}
	unknown := p.failed || len(p.items) > 0
	if (unknown || p.omitsWords) && r.o.SkippedModule != nil {
		r.o.SkippedModule(ModuleData{Module: module})
	}
	if unknown || len(p.commands) == len(r.search.commands) {
		return false, nil
	}
	r.search = p.searchDefinitions
	rec.Kind, rec.Key = KindAux, []byte(AuxMigration)
	rec.Text, err = json.Marshal(map[string][][][]byte{"search": p.commands})
	return true, err
}

func (d *Decoder) searchItem() (item searchItem, err error) {
	at := d.Offset()
	if item.tag, err = d.Len(); err != nil {
		return item, err
	}
	switch item.tag {
	case moduleEnd:
	case moduleSigned, moduleUnsigned:
		item.tag = moduleUnsigned
		item.number, err = d.Len()
	case moduleFloat:
		_, err = d.take(4)
	case moduleDouble:
		var f float64
		f, err = d.Double()
		item.text = strconv.FormatFloat(f, 'g', -1, 64)
	case moduleString:
		var s []byte
		s, err = d.String()
		item.text = string(s)
	default:
		err = d.Corrupt(at, "unknown item type %d in the data of module '%s'", item.tag, searchModule)
	}
	return item, err
}

// searchParser turns items into the stored form of definitions. It keeps unsupported options, so that they are refused by name.
type searchParser struct {
	searchDefinitions
	version    int
	items      []searchItem
	failed     bool
	omitsWords bool // see maxWordBytes
}

func (p *searchParser) next(tag uint64) (item searchItem) {
	p.failed = p.failed || len(p.items) == 0 || p.items[0].tag != tag
	if !p.failed {
		item, p.items = p.items[0], p.items[1:]
	}
	return item
}

func (p *searchParser) uint() uint64    { return p.next(moduleUnsigned).number }
func (p *searchParser) decimal() string { return strconv.FormatUint(p.uint(), 10) }
func (p *searchParser) double() string  { return p.next(moduleDouble).text }
func (p *searchParser) text() string    { return strings.TrimSuffix(p.next(moduleString).text, "\x00") }

func (p *searchParser) repeat(read func()) {
	for n := p.uint(); n > 0 && !p.failed; n-- {
		read()
	}
}

// list returns a count and its strings.
func (p *searchParser) list() []string {
	words := []string{""}
	p.repeat(func() { words = append(words, p.text()) })
	words[0] = strconv.Itoa(len(words) - 1)
	return words
}

func (p *searchParser) choice(names string) string {
	if all, n := strings.Fields(names), p.uint(); n < uint64(len(all)) {
		return all[n]
	}
	return "unknown"
}

func (p *searchParser) emit(words ...string) {
	argv := make([][]byte, len(words))
	for i, word := range words {
		argv[i], p.bytes = []byte(word), p.bytes+len(word)
	}
	p.failed = p.failed || p.bytes > maxSearchBytes
	p.commands = append(p.commands, argv)
}

// emitWords is emit for synonyms or a dictionary.
func (p *searchParser) emitWords(words []string) {
	const overhead = 6 // of the encoding
	size := 0
	for _, word := range words {
		size += len(word) + overhead
	}
	if p.wordBytes+size > maxWordBytes {
		p.omitsWords = true
		return
	}
	p.wordBytes += size
	p.emit(words...)
}

func (p *searchParser) dictionary() {
	words := []string{"FT.DICTADD", p.text()}
	p.repeat(func() {
		words = append(words, p.text())
		p.double() // its score
	})
	p.emitWords(words)
}

func (p *searchParser) index() {
	const hasStopWords, hasSynonyms = 0x8, 0x100
	name, flags, schema := p.text(), p.uint(), []string{"SCHEMA"}
	p.repeat(func() { schema = append(schema, p.field()...) })
	words := append([]string{"FT.CREATE", name, "ON", p.text(), "PREFIX"}, p.list()...)
	for _, option := range []string{"FILTER", "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD"} {
		if p.uint() == 1 {
			words = append(words, option, p.text())
		}
	}
	words = append(words, "SCORE", p.double(), "LANGUAGE", p.choice("english arabic basque catalan chinese danish dutch finnish french german "+
		"greek hindi hungarian italian indonesian irish lithuanian nepali norwegian portuguese romanian russian spanish swedish tamil turkish "+
		"armenian serbian yiddish tagalog malay"))
	if p.version >= 24 {
		p.uint() // INDEXALL
	}
	if flags&hasStopWords != 0 {
		words = append(append(words, "STOPWORDS"), p.list()...)
	}
	var synonyms []string
	if flags&hasSynonyms != 0 {
		p.repeat(func() { synonyms = append(append(synonyms, p.text()), p.list()...) })
	}
	p.uint() // the timeout of a temporary index
	p.emit(append(words, schema...)...)
	if synonyms != nil {
		p.emitWords(append([]string{"FT._SYNONYMS", name}, synonyms...))
	}
	p.repeat(func() { p.emit("FT.ALIASADD", p.text(), name) })
}

func (p *searchParser) field() []string {
	words := []string{p.text()}
	if p.uint() == 1 {
		words = []string{p.text(), "AS", words[0]}
	}
	kind, options := p.uint(), p.uint()
	p.uint() // the position among the sortable fields
	switch kind {
	case 1:
		p.uint() // the id
		words = append(words, "TEXT", "WEIGHT", p.double())
	case 2:
		words = append(words, "NUMERIC")
	case 4:
		words = append(words, "GEO")
	case 8:
		words = append(words, "TAG")
		if p.uint()&1 != 0 {
			words = append(words, "CASESENSITIVE")
		}
		words = append(words, "SEPARATOR", p.text())
	case 16:
		words = append(words, p.vector()...)
	case 32:
		p.uint()
		words = append(words, "GEOSHAPE")
	default:
		p.failed = true
	}
	for bit, name := range []string{"SORTABLE", "NOSTEM", "NOINDEX", "PHONETIC", 5: "UNF", "WITHSUFFIXTRIE", 8: "INDEXEMPTY", "INDEXMISSING"} {
		if options&(1<<bit) != 0 && name != "" {
			words = append(words, name)
		}
	}
	return words
}

func (p *searchParser) vector() []string {
	p.uint() // the size of a vector
	algorithm := p.choice("FLAT HNSW tiered")
	tiered := algorithm == "tiered"
	if tiered {
		algorithm = p.choice("FLAT HNSW tiered SVS-VAMANA")
		p.uint() // a threshold
	}
	words := []string{"TYPE", p.choice("FLOAT32 FLOAT64 BFLOAT16 FLOAT16 INT8 UINT8"), "DIM", p.decimal(), "DISTANCE_METRIC", p.choice("L2 IP COSINE")}
	p.uint() // whether a document may have several vectors
	if p.version <= 24 {
		p.uint() // the capacity
	}
	if algorithm == "HNSW" {
		words = append(words, "M", p.decimal(), "EF_CONSTRUCTION", p.decimal(), "EF_RUNTIME", p.decimal())
		if p.version > 24 {
			p.double() // epsilon
		}
		if p.version >= 28 {
			_, _ = p.uint(), p.uint() // the compression and its training threshold; the keys have the vectors in full
		}
		if p.version >= 27 && tiered {
			p.uint() // RERANK, an option of indexes on disk
		}
	} else if algorithm == "SVS-VAMANA" {
		_, _, _, _, _, _ = p.uint(), p.uint(), p.uint(), p.uint(), p.uint(), p.double() // its parameters
	} else if p.version <= 24 {
		p.uint() // the block size
	}
	return append([]string{"VECTOR", algorithm, strconv.Itoa(len(words))}, words...)
}
