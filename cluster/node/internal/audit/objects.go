package audit

import (
	"bytes"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
)

// This file chooses the arguments that a record shows. A client can put a password in any place by mistake, so an argument appears
// only if it has the place of a name, or if its form proves what it is. A command that is not listed here shows only its keywords.

// describer finds the objects of calls. It is immutable.
type describer struct {
	table       *command.Table
	isDirective func(name string) bool
	hideKeys    func() bool
}

// placeholder stands for an argument that may be a secret.
const placeholder = "(hidden)"

// layout adds the objects of a call to r. args follow the command's name, and there are as many as its arity requires.
type layout func(d describer, r *record, cmd *command.Command, args [][]byte)

var layouts = layoutsByName(map[string]layout{
	`swapdb failover client|kill client|pause client|unblock trimslots cluster|addslots cluster|addslotsrange cluster|delslots
	cluster|delslotsrange cluster|flushslot cluster|forget cluster|meet cluster|migrateslots cluster|migration cluster|moveslotsrange
	cluster|replicate cluster|set-config-epoch cluster|setslot cluster|shape cluster|voters`: identifiers,

	`debug function|delete keygroup|del cluster|resolve sentinel|failover sentinel|remove sentinel|reset
	ft.create ft._createifnx ft.alter ft._alterifnx ft.aliasdel ft._aliasdelifx`: names(1, nil),

	`ft.drop ft._dropifx ft.dropindex ft._dropindexifx`: names(1, keywords),
	`ft.aliasadd ft._aliasaddifnx ft.aliasupdate`:       names(2, nil),
	`replicaof slaveof`:               names(1, identifiers),
	`sentinel|monitor`:                names(2, identifiers),
	`keygroup|add`:                    names(maxObjects, nil),
	`sharedstate|release`:             sharedItem,
	`sharedstate|load`:                sharedItems,
	`sentinel|set`:                    names(1, sentinelLogins),
	`sentinel|config`:                 sentinelLogins,
	`config|set`:                      directives,
	`acl|setuser`:                     userRules,
	`acl|deluser`:                     users,
	`function|load`:                   library,
	`cluster|txnstep cluster|txnwait`: names(0, nil),
	`cluster|archive cluster|standby cluster|transferslots`: action,
})

func layoutsByName(lists map[string]layout) map[string]layout {
	byName := map[string]layout{}
	for list, l := range lists {
		for name := range strings.FieldsSeq(list) {
			byName[name] = l
		}
	}
	return byName
}

// addObjects adds the objects of a call with a valid arity.
func (d describer) addObjects(r *record, cmd *command.Command, argv [][]byte) {
	args := argv[1:]
	if cmd.Parent() != nil {
		args = argv[2:]
	}
	switch l := layouts[cmd.LowerName()]; {
	case l != nil:
		l(d, r, cmd, args)
	case administers(cmd):
		keywords(d, r, cmd, args)
	case d.hideKeys():
	case cmd.Channels == command.PublishesTo:
		r.addWord(args[0])
	case cmd.Channels != command.NoChannels:
		names(len(args), nil)(d, r, cmd, args)
	default:
		keys(r, cmd, argv)
	}
}

func keys(r *record, cmd *command.Command, argv [][]byte) {
	refs, _ := cmd.KeysOf(argv, nil, false)
	for _, ref := range refs {
		key := argv[ref.Index]
		misplacedLogin := cmd.Flags&command.HandsOver != 0 && (command.Is(key, "AUTH") || command.Is(key, "AUTH2"))
		if misplacedLogin {
			return
		}
		r.addWord(key)
	}
}

// names shows the first n arguments, and passes the others to rest.
func names(n int, rest layout) layout {
	return func(d describer, r *record, cmd *command.Command, args [][]byte) {
		named := min(n, len(args))
		for _, arg := range args[:named] {
			r.addWord(arg)
		}
		if rest != nil {
			rest(d, r, cmd, args[named:])
		}
	}
}

func isKeyword(grammar []command.Arg, word []byte) bool {
	return slices.ContainsFunc(grammar, func(arg command.Arg) bool {
		return arg.Token != "" && command.Is(word, arg.Token) || isKeyword(arg.Args, word)
	})
}

func keywords(_ describer, r *record, cmd *command.Command, args [][]byte) {
	for _, arg := range args {
		if isKeyword(cmd.Grammar(), arg) {
			r.addWord(bytes.ToUpper(arg))
		}
	}
}

// action shows the keyword that precedes a payload.
func action(d describer, r *record, cmd *command.Command, args [][]byte) {
	keywords(d, r, cmd, args[:min(len(args), 2)])
}

var numberOrNodeID = regexp.MustCompile(`^(-?[0-9]{1,19}|[0-9a-f]{40})$`)

func isIdentifier(word []byte) bool {
	if len(word) > maxNameBytes {
		return false
	}
	_, addrErr := netip.ParseAddr(string(word))
	_, portErr := netip.ParseAddrPort(string(word))
	return addrErr == nil || portErr == nil || numberOrNodeID.Match(word)
}

// identifiers shows keywords, numbers, node IDs and addresses, and the name after the keyword USER.
func identifiers(_ describer, r *record, cmd *command.Command, args [][]byte) {
	for i, arg := range args {
		switch {
		case isKeyword(cmd.Grammar(), arg):
			r.addWord(bytes.ToUpper(arg))
		case isIdentifier(arg):
			r.addWord(arg)
		case i > 0 && command.Is(args[i-1], "USER"):
			addUser(r, arg)
		default:
			r.addObject(placeholder)
		}
	}
}

func directives(d describer, r *record, _ *command.Command, args [][]byte) {
	for pair := range slices.Chunk(args, 2) {
		d.addDirective(r, pair[0])
	}
}

func (d describer) addDirective(r *record, word []byte) {
	name := strings.ToLower(string(word[:min(len(word), maxNameBytes)]))
	if !d.isDirective(name) {
		name = placeholder
	}
	r.addObject(name)
}

// sentinelLogins shows the options of a Sentinel that change its credentials.
func sentinelLogins(_ describer, r *record, _ *command.Command, args [][]byte) {
	for _, arg := range args {
		for _, option := range []string{"auth-pass", "auth-user", "sentinel-pass", "sentinel-user"} {
			if bytes.EqualFold(arg, []byte(option)) {
				r.addObject(option)
			}
		}
	}
}

// passwordRules has the first characters of the ACL rules that hold a password or its hash.
const passwordRules = "><#!"

func addUser(r *record, name []byte) {
	if bytes.ContainsAny(name, passwordRules+" ") {
		r.addObject(placeholder)
		return
	}
	r.addWord(name)
}

func users(_ describer, r *record, _ *command.Command, args [][]byte) {
	for _, name := range args {
		addUser(r, name)
	}
}

// userRules shows the user and the rules that are valid.
func userRules(d describer, r *record, _ *command.Command, args [][]byte) {
	addUser(r, args[0])
	trial := acl.NewList()
	trial.SetCatalog(d.table.Catalog())
	for _, arg := range args[1:] {
		for word := range bytes.FieldsSeq(arg) { // a selector has several rules
			if !addRule(r, trial, word) {
				break // the rest may belong to a password with spaces
			}
		}
	}
}

func addRule(r *record, trial *acl.List, word []byte) (shown bool) {
	if len(r.Objects) == maxObjects {
		r.Omitted++
		return true
	}
	rule := strings.Trim(string(word[:min(len(word), maxNameBytes+1)]), "()")
	if rule != "" && strings.ContainsAny(rule[:1], passwordRules) {
		r.addObject(rule[:1] + placeholder)
		return false
	}
	if _, err := trial.SetUser("trial", []string{"reset", rule}); err != nil {
		r.addObject(placeholder)
		return false
	}
	r.addWord(word)
	return true
}

// sharedItem shows the kind and the name of a shared user, library or setting.
func sharedItem(d describer, r *record, _ *command.Command, item [][]byte) {
	switch kind := item[0]; {
	case len(item) < 2:
	case command.Is(kind, "SETTING"):
		r.addObject("SETTING")
		d.addDirective(r, item[1])
	case command.Is(kind, "USER") || command.Is(kind, "LIBRARY"):
		r.addWord(bytes.ToUpper(kind))
		addUser(r, item[1])
	}
}

func sharedItems(d describer, r *record, cmd *command.Command, args [][]byte) {
	for item := range slices.Chunk(args[1:], 3) {
		sharedItem(d, r, cmd, item)
	}
}

var libraryName = regexp.MustCompile(`^#![^\n]*?\bname=(\w+)`)

// library shows the name in the first line of a library's code.
func library(d describer, r *record, cmd *command.Command, args [][]byte) {
	last := len(args) - 1
	keywords(d, r, cmd, args[:last])
	code := args[last]
	if match := libraryName.FindSubmatch(code[:min(len(code), 2*maxNameBytes)]); match != nil {
		r.addWord(match[1])
	}
}
