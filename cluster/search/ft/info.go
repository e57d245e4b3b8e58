package ft

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/resp"
)

// Info describes an index on one node, or on several after Add. Only Docs and Records are limited to the Scope.
type Info struct {
	Docs, Records int64 // documents, and their indexed words
	Versions      int64 // documents that were ever indexed
	Terms         int64 // dictionary entries; a term counts once for each segment that has it
	// Bytes includes the other sizes.
	Bytes, VectorBytes, DocBytes, SortBytes, TermBytes int64

	Segments                int64
	Unlinked                int64 // vectors that are not in their graph yet
	Failures                int64
	LastError, LastErrorKey string

	// The owner of the index sets these.
	Indexing bool
	Progress float64 // from 0 to 1, while Indexing
	Cursors  int64
	// The cursors of all indexes on the entry node, and their limit.
	AllCursors, MaxCursors int64
}

// Info describes the index.
func (x *Index) Info(sc Scope) Info {
	var s snapshot
	s.take(x, Scope{Slots: sc.Slots, Now: sc.Now, Load: sc.Load, Admit: sc.Admit})
	i := Info{Bytes: x.used.Load() + x.normBytes.Load(), Versions: int64(s.version)}
	for _, v := range s.views {
		i.Docs, i.Records = i.Docs+int64(v.count), i.Records+int64(v.length)
	}
	for _, v := range x.vectors {
		v.mu.RLock()
		i.VectorBytes, i.Unlinked = i.VectorBytes+v.size(), i.Unlinked+int64(v.backlog())
		v.mu.RUnlock()
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, p := range x.parts {
		docs, sortKeys := cap(p.docs)*int(unsafe.Sizeof(docEntry{}))+p.keys.size(), 0
		for _, c := range p.sortKeys {
			sortKeys += c.size()
		}
		i.Add(Info{
			Segments: 1, Terms: int64(len(p.terms.ends)),
			DocBytes: int64(docs), SortBytes: int64(sortKeys), TermBytes: int64(p.bytes - docs - sortKeys),
		})
	}
	i.Failures, i.LastError, i.LastErrorKey = x.failures, x.lastError, x.lastErrorKey
	return i
}

func (i *Info) counters() [13]*int64 {
	return [...]*int64{
		&i.Docs, &i.Records, &i.Versions, &i.Terms, &i.Bytes, &i.VectorBytes, &i.DocBytes, &i.SortBytes, &i.TermBytes,
		&i.Segments, &i.Unlinked, &i.Failures, &i.Cursors,
	}
}

// Add adds the figures of another node. The progress is that of the slowest one.
func (i *Info) Add(o Info) {
	sums := i.counters()
	for k, n := range o.counters() {
		*sums[k] += *n
	}
	if o.LastError != "" {
		i.LastError, i.LastErrorKey = o.LastError, o.LastErrorKey
	}
	if o.Indexing && (!i.Indexing || o.Progress < i.Progress) {
		i.Indexing, i.Progress = true, o.Progress
	}
}

// mapWriter writes a map whose size is not known in advance.
type mapWriter struct {
	w    *resp.Writer
	mark resp.Mark
	n    int
}

func startMap(w *resp.Writer) *mapWriter { return &mapWriter{w: w, mark: w.Defer()} }

func (m *mapWriter) key(name string) *resp.Writer {
	m.n++
	m.w.Simple(name)
	return m.w
}

func (m *mapWriter) end() { m.w.EndMap(m.mark, m.n) }

func writeStrings(w *resp.Writer, all []string) {
	w.Array(len(all))
	for _, s := range all {
		w.BulkString(s)
	}
}

// WriteInfo writes the reply of FT.INFO. Some clients read it by position: num_docs must be entry 4, counted from 0, and entries
// 22 and 23 must be maps. go-redis panics unless cursor_stats has four entries, and index_definition and Index Errors three.
func (d *Definition) WriteInfo(w *resp.Writer, i Info) {
	megabytes := func(n int64) float64 { return float64(n) / (1 << 20) }
	ratio := func(a, b int64) float64 { return float64(a) / float64(max(b, 1)) }
	indexing, progress := int64(0), 1.0
	if i.Indexing {
		indexing, progress = 1, i.Progress
	}
	m := startMap(w)
	m.key("index_name").BulkString(d.Name)
	writeStrings(m.key("index_options"), d.hints)
	d.writeRule(m.key("index_definition"))
	m.key("attributes").Array(len(d.Fields))
	for k := range d.Fields {
		d.writeField(w, &d.Fields[k])
	}
	m.key("num_docs").Int(i.Docs)
	m.key("max_doc_id").Int(i.Versions)
	m.key("num_terms").Int(i.Terms)
	m.key("num_records").Int(i.Records)
	m.key("inverted_sz_mb").Double(megabytes(i.TermBytes))
	m.key("vector_index_sz_mb").Double(megabytes(i.VectorBytes))
	m.key("total_inverted_index_blocks").Int(i.Terms)
	m.key("offset_vectors_sz_mb").Double(0) // there are none, because each record is one position
	m.key("doc_table_size_mb").Double(megabytes(i.DocBytes))
	m.key("sortable_values_size_mb").Double(megabytes(i.SortBytes))
	m.key("key_table_size_mb").Double(megabytes(max(i.Bytes-i.TermBytes-i.VectorBytes-i.DocBytes-i.SortBytes, 0)))
	m.key("records_per_doc_avg").Double(ratio(i.Records, i.Docs))
	m.key("bytes_per_record_avg").Double(ratio(i.TermBytes, i.Records))
	m.key("offsets_per_term_avg").Double(1)
	m.key("offset_bits_per_record_avg").Double(0)
	m.key("hash_indexing_failures").Int(i.Failures)
	m.key("indexing").Int(indexing)
	m.key("percent_indexed").Double(progress)
	gc := startMap(m.key("gc_stats"))
	gc.key("segments").Int(i.Segments)
	gc.end()
	cursors := startMap(m.key("cursor_stats"))
	cursors.key("global_idle").Int(i.AllCursors) // a cursor is not counted while a command reads it
	cursors.key("global_total").Int(i.AllCursors)
	cursors.key("index_capacity").Int(i.MaxCursors)
	cursors.key("index_total").Int(i.Cursors)
	cursors.end()
	if d.customStopWords {
		writeStrings(m.key("stopwords_list"), slices.Sorted(maps.Keys(d.stopWords)))
	}
	failures := startMap(m.key("Index Errors"))
	failures.key("indexing failures").Int(i.Failures)
	failures.key("last indexing error").BulkString(cmp.Or(i.LastError, "N/A"))
	failures.key("last indexing error key").BulkString(cmp.Or(i.LastErrorKey, "N/A"))
	failures.end()
	m.key("total_index_memory_sz_mb").Double(megabytes(i.Bytes))
	m.key("unlinked_vectors").Int(i.Unlinked)
	m.end()
}

func (d *Definition) writeRule(w *resp.Writer) {
	m, keyType := startMap(w), "HASH"
	if d.JSON {
		keyType = "JSON"
	}
	optional := func(name, setting, standard string) {
		if setting != standard {
			m.key(name).BulkString(setting)
		}
	}
	m.key("key_type").Simple(keyType)
	writeStrings(m.key("prefixes"), d.Prefixes)
	m.key("default_score").Double(d.score)
	optional("filter", d.filterText, "")
	optional("default_language", d.language.name, "english")
	optional("language_field", d.languageField, "")
	optional("score_field", d.scoreField, "")
	m.end()
}

func (d *Definition) writeField(w *resp.Writer, f *Field) {
	m := startMap(w)
	m.key("identifier").BulkString(f.Path)
	m.key("attribute").BulkString(f.Name)
	m.key("type").Simple(f.Type.String())
	switch o := &f.vector; f.Type {
	case Text:
		m.key("WEIGHT").Double(d.weights[f.textID])
	case Tag:
		m.key("SEPARATOR").BulkString(f.separator)
	case Vector:
		algorithm := "FLAT"
		if o.graph {
			algorithm = "HNSW"
		}
		m.key("algorithm").Simple(algorithm)
		m.key("data_type").Simple(componentNames[o.component])
		m.key("dim").Int(int64(o.dim))
		m.key("distance_metric").Simple(metricNames[o.metric])
		if o.graph {
			m.key("M").Int(int64(o.m))
			m.key("ef_construction").Int(int64(o.buildEffort))
		}
	case Numeric, Geo:
	}
	flags := bits.OnesCount8(uint8(f.options))
	if w.Proto == 3 {
		m.key("flags").Array(flags)
	}
	for i, name := range optionNames {
		if f.has(1 << i) {
			w.Simple(name)
		}
	}
	if w.Proto == 3 {
		m.end()
	} else {
		w.EndArray(m.mark, 2*m.n+flags)
	}
}
