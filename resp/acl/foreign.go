package acl

import (
	"slices"
	"strings"
)

// ACL files from Redis and Valkey name commands and categories that this server may lack. A rule about one of them is accepted and
// kept in the user's description, but changes no permission. Other unknown names remain errors, because a misspelled denial would
// leave its command allowed.

// family is the commands of a data type or module of Redis 8.12 or Valkey 9.2.
type family struct {
	category string // "" if it has none
	prefix   string
	names    string // after the prefix; "" accepts any
}

var families = []family{
	{"search", "ft.", ""},
	{"search", "_ft.", ""},
	{"search", "search.", ""},
	{"timeseries", "ts.", ""},
	{"timeseries", "timeseries.", ""},
	{"json", "json.", "arrappend arrindex arrinsert arrlen arrpop arrtrim clear debug del forget get merge mget mset numincrby nummultby " +
		"numpowby objkeys objlen resp set strappend strlen toggle type"},
	{"bloom", "bf.", "add card debug exists info insert load loadchunk madd mexists reserve scandump"},
	{"cuckoo", "cf.", "add addnx compact count debug del exists info insert insertnx loadchunk mexists reserve scandump"},
	{"cms", "cms.", "incrby info initbydim initbyprob merge query"},
	{"topk", "topk.", "add count incrby info list query reserve"},
	{"tdigest", "tdigest.", "add byrank byrevrank cdf create info max merge min quantile rank reset revrank trimmed_mean"},
	{"", "v", "add card dim emb getattr info ismember links randmember range rem setattr sim"},
	{"pathhash", "ph", "del get getall mget mset pathcount pathdel pathexists pathscan prefixes scan set"},
	{"", "back", "up"}, // BACKUP
}

func (f family) has(command string) bool {
	command, _, _ = strings.Cut(command, "|")
	rest, ok := strings.CutPrefix(command, f.prefix)
	return ok && rest != "" && (f.names == "" || slices.Contains(strings.Fields(f.names), rest))
}

// counterparts maps a command of another server to the one that does its job here.
var counterparts = map[string]string{"cluster|syncslots": "cluster|transferslots"}

// setForeignCommand applies a rule about a command that c lacks, and reports whether the name is known from another server.
func (s *Selector) setForeignCommand(name string, on bool, c *Catalog) bool {
	container, _, _ := strings.Cut(name, "|")
	switch {
	case c == nil || c.find(name) != nil || hasSpaces(name):
		return false
	case counterparts[name] != "":
		if e := c.find(counterparts[name]); e != nil {
			s.setCommand(e, on)
		}
	case !on && c.find(container) != nil && strings.HasPrefix(container, "ft."): // FT.CURSOR has subcommands in Redis, but not here
		s.setCommand(c.find(container), false)
	case c.find(container) != nil || !slices.ContainsFunc(families, func(f family) bool { return f.has(name) }):
		return false
	}
	s.note(signOf(on), name)
	return true
}

// setForeignCategory is setForeignCommand for a category. It applies to those commands of the category that c has.
func (s *Selector) setForeignCategory(name string, on bool, c *Catalog) (known bool) {
	for _, f := range families {
		if c == nil || name == "" || f.category != name {
			continue
		}
		known = true
		s.note(signOf(on), "@"+name)
		for _, e := range c.all {
			if f.has(e.Name) {
				s.setCommand(e, on)
			}
		}
	}
	return known
}

func signOf(on bool) string {
	if on {
		return "+"
	}
	return "-"
}
