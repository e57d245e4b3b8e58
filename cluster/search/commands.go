package search

import (
	"strings"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/feature"
)

const shardCommand, unlinkCommand = "FT._SHARD", "FT._UNLINK"

// Commands returns the FT commands and the label queries of time series. s is nil in a table that is only read.
func Commands(s *Service) (all []command.Command) {
	const (
		read, write, grow = command.ReadOnly, command.Write, command.Write | command.DenyOOM
		anyState          = command.Loading | command.Stale
		dangerous         = command.CatDangerous

		matches     = "O(N) for N matching documents"
		documents   = "O(N) for N documents"
		definitions = "O(N) for N indexes"
		words       = "O(N) for N stored words"
		scans       = "O(N) for N keys, in the background"
	)
	module := command.SearchModule
	for _, e := range []struct {
		names                            string // the second is the conditional form that Redis replicates
		arity                            int
		flags                            command.Flags
		acl                              command.Categories // besides @search and those that follow from the flags
		run                              func(*call) error
		args, reply, complexity, summary string
	}{
		{"FT.CREATE FT._CREATEIFNX", -3, grow, 0, (*call).create, "index definition...", "OK", scans, "Creates a search index."},
		{"FT.ALTER FT._ALTERIFNX", -3, grow, 0, (*call).define, "index change...", "OK", scans, "Adds fields to an index, and rebuilds it."},
		{"FT.DROPINDEX FT._DROPINDEXIFX", -2, write, dangerous, (*call).dropIndex, "index [DD]", "OK", documents, "Deletes an index, and with DD its documents."},
		{"FT.DROP FT._DROPIFX", -2, write, dangerous, (*call).dropLegacy, "index [KEEPDOCS]", "OK", documents, "Deletes an index and its documents."},
		{"FT.ALIASADD FT._ALIASADDIFNX", 3, grow, 0, (*call).define, "alias index", "OK", definitions, "Adds an alias of an index."},
		{"FT.ALIASUPDATE", 3, grow, 0, (*call).define, "alias index", "OK", definitions, "Adds an alias, or moves it to another index."},
		{"FT.ALIASDEL FT._ALIASDELIFX", 2, write, 0, (*call).define, "alias", "OK", definitions, "Deletes an alias."},
		{"FT.SYNUPDATE", -4, grow, 0, (*call).defineSynonyms, "index group [SKIPINITIALSCAN] word...", "OK", words,
			"Adds words to a group of synonyms."},
		{"FT.SYNDUMP", 2, read, 0, (*call).dumpSynonyms, "index", "{bulk: [bulk...]}", words, "Returns the words that have synonyms, with their groups."},
		{"FT.DICTADD", -3, grow, 0, (*call).defineWords, "dictionary word...", "int", words, "Adds words to a dictionary of FT.SPELLCHECK."},
		{"FT.DICTDEL", -3, write, 0, (*call).defineWords, "dictionary word...", "int", words, "Deletes words from a dictionary."},
		{"FT.DICTDUMP", 2, read, 0, (*call).dumpDictionary, "dictionary", "<bulk>", words, "Returns the words of a dictionary."},
		{"FT.SPELLCHECK", -3, read, 0, (*call).spellcheck, "index query [option...]", "any", "O(N) for N similar words", "Suggests corrections for the words of a query that no document has."},
		{"FT.EXPLAIN", -3, read, 0, (*call).explain, "index query [option...]", "bulk", "O(N) for N terms", "Shows how a query is parsed."},
		{"FT.SEARCH", -3, read, 0, (*call).search, "index query [option...]", "any", matches, "Returns the documents that match a query."},
		{"FT.AGGREGATE", -3, read, 0, (*call).aggregate, "index query [step...]", "any", matches, "Groups, sorts and transforms the matches of a query."},
		{"FT.HYBRID", -7, read, 0, (*call).hybrid, "index SEARCH query VSIM field vector [option...]", "any", matches, "Combines a text search and a vector search into one ranking."},
		{"FT.CURSOR", -4, read, 0, (*call).cursor, "(action=READ|DEL) index cursor:int [COUNT count:int]", "any", "O(N) for N rows", "Reads or deletes a cursor of FT.AGGREGATE."},
		{"FT.INFO", 2, read, 0, (*call).info, "index", "any", documents, "Returns the definition, size and progress of an index."},
		{"FT.TAGVALS", 3, read, dangerous, (*call).tagValues, "index field", "<bulk>", "O(N) for N tags", "Returns the distinct values of a tag field."},
		{"FT._LIST", 1, read, command.CatAdmin, (*call).list, "", "<bulk>", definitions, "Lists the indexes."},
		{"FT._STATUS", 1, read, 0, (*call).status, "", "[{'name': bulk, 'documents': int, 'bytes': int, 'failures': int, 'percent': int}...]", definitions,
			"Returns the size and progress of this node's part of each index. Only in Sextant."},
		{"FT._DUMP", 1, read, 0, (*call).dump, "", "bulk", definitions, "Returns all definitions and aliases. Only in Sextant."},
		{"FT._RESTORE", -2, write | command.Admin, 0, (*call).define, "payload [FLUSH]", "OK", scans, "Adds or replaces definitions from FT._DUMP. Only in Sextant."},
		{shardCommand, -3, read | anyState | command.Admin | command.NoScript, 0, (*call).shard, "question argument...", "any", matches,
			"Answers another node's query for some slots. Only in Sextant."},
	} {
		for i, name := range strings.Fields(e.names) {
			var inline inlineAttempt
			var plan scatterPlan
			var level feature.Level
			switch name {
			case shardCommand:
				inline = (*call).shardInline
			case "FT.SEARCH":
				plan = planSearch(false)
			case "FT.AGGREGATE":
				plan = planSearch(true)
			case "FT.SYNUPDATE", "FT.DICTADD", "FT.SPELLCHECK":
				level = feature.Release012
			}
			c := command.Command{
				Name: name, Since: "8.0.0", Group: command.Search, Module: module, Arity: e.arity, Flags: e.flags | command.WholeDB, ACL: command.CatSearch | e.acl,
				Args: e.args, Reply: e.reply, Run: s.handler(e.run, inline, plan), Dist: dist.Spec{Place: dist.Entry},
				Audit: auditOf(e.args), Level: level,
				Doc: command.Doc{Summary: e.summary, Complexity: e.complexity, SysCmd: i > 0 || name == shardCommand},
			}
			if i > 0 {
				c.Doc.Summary += " Succeeds if that is already done."
			}
			if e.flags&read != 0 {
				c.Scope = command.ScopeKeyCount // it waits for prepared transactions as DBSIZE does, and needs no stripe to start
			} else {
				c.Dist.Place = dist.SharedState
			}
			if name == shardCommand {
				c.Dist.Place = dist.ClusterPort
			} else {
				s.coordinate(&c)
			}
			all = append(all, c)
		}
	}
	return append(append(all, seriesCommands(s)...), command.Command{
		Name: unlinkCommand, Since: "8.0.0", Group: command.Search, Module: module, Arity: 3, Flags: write | command.Admin, ACL: command.CatSearch,
		Args: "key digest", Reply: "int", Run: s.unlinkDocument, Keys: []command.KeySpec{command.At(1, command.RM|command.Delete)},
		Doc: command.Doc{Summary: "Deletes a key if it is a document of an index. Only in Sextant.", Complexity: "O(N) for N indexed bytes", SysCmd: true},
	})
}

// coordinate adapts a command to a cluster. The entry node uses none of its own data there, so it may be a replica or be loading.
func (s *Service) coordinate(c *command.Command) {
	const needsData = command.ReadOnly | command.Write | command.DenyOOM | command.WholeDB
	if s != nil && s.cluster != nil {
		c.Refine = func(_ [][]byte, f command.Flags) command.Flags { return f&^needsData | command.Loading | command.Stale }
		c.Scope = command.ScopeAll
	}
}

// auditOf makes the audit log show the indexes, aliases and dictionaries in a grammar, and its keywords.
func auditOf(args string) (audit command.Audit) {
	for arg := range strings.FieldsSeq(args) {
		object := command.AuditKeywords
		if arg == "index" || arg == "alias" || arg == "dictionary" {
			object = command.AuditNames
		}
		audit.Objects = append(audit.Objects, object)
	}
	return audit
}
