package audit

import (
	"bytes"
	"fmt"
	"html"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
)

// This file chooses the arguments that a record shows, as the command's entry directs; see command.AuditObject.

// describer finds the objects of calls. It is immutable.
type describer struct {
	table       *command.Table
	isDirective func(name string) bool
	hideKeys    func() bool
}

// placeholder stands for an argument that may be a secret.
const placeholder = "(hidden)"

// probeCommand replaces the command in the record of a call that only tests a permission, so that it does not pass for a flush.
const probeCommand = "permission-test"

// addObjects adds the objects of a call with a valid arity.
func (d describer) addObjects(r *record, cmd *command.Command, argv [][]byte) {
	args := argumentsOf(cmd, argv)
	switch objects := cmd.Audit.Objects; {
	case isProbe(cmd, argv):
		r.addObject(cmd.LowerName())
	case objects != nil:
		single := min(len(objects)-1, len(args))
		for i := range single {
			d.add(r, cmd, objects[i], args[i:i+1])
		}
		if rest := args[single:]; len(rest) > 0 {
			d.add(r, cmd, objects[single], rest)
		}
	case administers(cmd):
		keywords(r, cmd, args)
	case d.hideKeys():
	case cmd.Channels == command.PublishesTo:
		r.addWord(args[0])
	case cmd.Channels != command.NoChannels:
		for _, channel := range args {
			r.addWord(channel)
		}
	default:
		keys(r, cmd, argv)
	}
}

// add adds what a record may show of arguments of one kind. REQUIRES: there is at least one.
func (d describer) add(r *record, cmd *command.Command, kind command.AuditObject, args [][]byte) {
	each := func(add func(*record, []byte)) {
		for _, arg := range args {
			add(r, arg)
		}
	}
	switch kind {
	case command.AuditNothing:
	case command.AuditKeywords:
		keywords(r, cmd, args)
	case command.AuditIdentifiers:
		identifiers(r, cmd, args)
	case command.AuditNames:
		each(addName)
	case command.AuditHosts:
		each(addHost)
	case command.AuditUsers:
		each(addUser)
	case command.AuditRules:
		d.rules(r, args)
	case command.AuditDirectives:
		each(d.addDirective)
	case command.AuditAssignments:
		for pair := range slices.Chunk(args, 2) {
			d.addDirective(r, pair[0])
		}
	case command.AuditOptions:
		options(r, cmd, args)
	case command.AuditSharedItems:
		for item := range slices.Chunk(args, 3) {
			d.sharedItem(r, item)
		}
	case command.AuditLibrary:
		library(r, cmd, args)
	default:
		panic(fmt.Sprintf("audit: %s has the unknown kind of argument %d", cmd.LowerName(), kind))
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

func addIf(r *record, shown bool, word []byte) {
	if shown {
		r.addWord(word)
	} else {
		r.addObject(placeholder)
	}
}

// isURL reports whether a word has the form of a connection URL, which may contain a password.
func isURL(word []byte) bool { return bytes.Contains(word, []byte("://")) }

func addName(r *record, name []byte) { addIf(r, !isURL(name), name) }

var hostName = regexp.MustCompile(`^[\w.-]{1,253}$`)

func addHost(r *record, host []byte) { addIf(r, isIdentifier(host) || hostName.Match(host), host) }

func isKeyword(grammar []command.Arg, word []byte) bool {
	return slices.ContainsFunc(grammar, func(arg command.Arg) bool {
		return arg.Token != "" && command.Is(word, arg.Token) || isKeyword(arg.Args, word)
	})
}

func keywords(r *record, cmd *command.Command, args [][]byte) {
	for _, arg := range args {
		if isKeyword(cmd.Grammar(), arg) {
			r.addWord(bytes.ToUpper(arg))
		}
	}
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

// identifiers shows keywords, numbers, node IDs and addresses, and the names after the keywords USER and TO.
func identifiers(r *record, cmd *command.Command, args [][]byte) {
	for i, arg := range args {
		switch {
		case isKeyword(cmd.Grammar(), arg):
			r.addWord(bytes.ToUpper(arg))
		case isIdentifier(arg):
			r.addWord(arg)
		case i > 0 && command.Is(args[i-1], "USER"):
			addUser(r, arg)
		case i > 0 && command.Is(args[i-1], "TO"):
			addHost(r, arg)
		default:
			r.addObject(placeholder)
		}
	}
}

func lowerName(word []byte) string {
	return strings.ToLower(string(word[:min(len(word), maxNameBytes)]))
}

func (d describer) addDirective(r *record, word []byte) {
	name := lowerName(word)
	addIf(r, d.isDirective(name), []byte(name))
}

// options does not rely on pairs, because an option may have several values.
func options(r *record, cmd *command.Command, args [][]byte) {
	for _, arg := range args {
		if name := lowerName(arg); cmd.Audit.IsOption(name) {
			r.addObject(name)
		} else if isKeyword(cmd.Grammar(), arg) {
			r.addWord(bytes.ToUpper(arg))
		}
	}
}

// passwordRules has the first characters of the ACL rules that hold a password or its hash.
const passwordRules = "><#!"

// unescape undoes the HTML escaping of a template, even if it was applied repeatedly. "&gt;secret" is a valid channel pattern, but
// its author has meant a password.
func unescape(word []byte) string {
	text := string(word[:min(len(word), maxNameBytes+1)])
	for {
		plain := html.UnescapeString(text)
		if plain == text || !strings.Contains(text, ";") { // without one, &gtfs is a channel
			return text
		}
		text = plain
	}
}

func addUser(r *record, name []byte) {
	addIf(r, !strings.ContainsAny(unescape(name), passwordRules+" ") && !isURL(name), name)
}

// rules shows the ACL rules that are valid.
func (d describer) rules(r *record, args [][]byte) {
	trial := acl.NewList()
	trial.SetCatalog(d.table.Catalog())
	for _, arg := range args {
		for word := range bytes.FieldsSeq(arg) { // a selector has several rules
			if !addRule(r, trial, word) {
				break // the rest may belong to a password with spaces
			}
		}
	}
}

func addRule(r *record, trial *acl.List, word []byte) (shown bool) {
	if r.full() {
		r.Omitted++
		return true
	}
	rule := strings.Trim(string(word[:min(len(word), maxNameBytes+1)]), "()")
	if meant := unescape([]byte(rule)); meant != "" && strings.ContainsAny(meant[:1], passwordRules) {
		r.addObject(meant[:1] + placeholder)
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
func (d describer) sharedItem(r *record, item [][]byte) {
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

var libraryName = regexp.MustCompile(`^#![^\n]*?\bname=(\w+)`)

// library shows the name in the first line of a library's code.
func library(r *record, cmd *command.Command, args [][]byte) {
	last := len(args) - 1
	keywords(r, cmd, args[:last])
	code := args[last]
	if match := libraryName.FindSubmatch(code[:min(len(code), 2*maxNameBytes)]); match != nil {
		r.addWord(match[1])
	}
}
