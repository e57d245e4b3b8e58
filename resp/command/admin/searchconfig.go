package admin

import (
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// SearchOptions are the options of FT.CONFIG that have an effect.
var SearchOptions = []string{"DEFAULT_DIALECT", "TIMEOUT"}

func isSearchOption(name string) bool { return slices.Contains(SearchOptions, strings.ToUpper(name)) }

// searchConfigEntry returns FT.CONFIG, the older form of CONFIG for the search-* directives. Its group is not command.Search, because
// it is distributed as CONFIG is.
func (f *family) searchConfigEntry() command.Command {
	const acl = command.CatSearch | command.CatAdmin
	entry := container("FT.CONFIG", "8.0.0", "the settings of search",
		command.Command{
			Name: "GET", Since: "8.0.0", Arity: 3, Flags: always, ACL: acl, Args: "option", Reply: "any", Run: f.searchConfigGet,
			Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports},
			Doc:  doc("Returns a setting of search, or all with *.", "O(1)"),
		},
		help("8.0.0", 0,
			"GET <option>|*",
			"    Return DEFAULT_DIALECT, TIMEOUT or both.",
			"SET <option> <value>",
			"    Change the search-* directive of an option."),
		command.Command{
			Name: "SET", Since: "8.0.0", Arity: 4, Flags: operator | always, ACL: acl, Args: "option value", Reply: "OK", Run: f.searchConfigSet,
			Audit: command.Audit{Objects: []command.AuditObject{command.AuditOptions}, IsOption: isSearchOption},
			Dist:  dist.Spec{Place: dist.SharedState},
			Doc:   doc("Changes the search-* directive of an option.", "O(1)"),
		},
	)
	entry.ACL, entry.Module = acl, command.SearchModule
	return entry
}

func (f *family) searchConfigGet(c *command.Ctx) {
	options := slices.DeleteFunc(slices.Clone(SearchOptions), func(name string) bool {
		return !command.Is(c.Argv[2], name) && string(c.Argv[2]) != "*"
	})
	if c.Out.Proto == 3 {
		c.Out.Map(len(options))
	} else {
		c.Out.Array(len(options))
	}
	for _, name := range options {
		if c.Out.Proto != 3 {
			c.Out.Array(2)
		}
		c.Out.Simple(name)
		c.Out.BulkString(f.Config.Get([][]byte{[]byte(f.Config.SearchDirective(name))})[0].Value)
	}
}

// SearchParams returns the arguments of the CONFIG SET that does what FT.CONFIG SET does.
func SearchParams(config Config, argv [][]byte) ([]Param, resp.Error) {
	name := config.SearchDirective(string(argv[2]))
	if name == "" {
		return nil, "Invalid option"
	}
	return []Param{{Name: name, Value: string(argv[3])}}, ""
}

func (f *family) searchConfigSet(c *command.Ctx) {
	params, err := SearchParams(f.Config, c.Argv)
	if err == "" {
		err = f.Config.Set(params, f.Loading != nil && f.Loading(), local(c))
	}
	if err != "" {
		c.Fail(err)
		return
	}
	c.Out.OK()
}
