package conn

import (
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
)

// laterFilterArgs is the grammar of the filters that come from Valkey.
const laterFilterArgs = "NAME name|IDLE idle:int|FLAGS flags|LIB-NAME lib-name|LIB-VER lib-ver|DB db:int|CAPA capa|IP ip|" +
	"NOT-ID not-client-id:int...|NOT-TYPE not-client-type|NOT-USER not-username|NOT-ADDR not-addr|NOT-LADDR not-laddr|NOT-NAME not-name|" +
	"NOT-FLAGS not-flags|NOT-LIB-NAME not-lib-name|NOT-LIB-VER not-lib-ver|NOT-DB not-db:int|NOT-CAPA not-capa|NOT-IP not-ip"

type predicate func(*Info) bool

// clientFilter selects clients for CLIENT LIST and CLIENT KILL. A repeated option replaces the earlier one, except that NOT-ID
// accumulates.
type clientFilter struct {
	ids, notIDs map[int64]bool // ids is nil without the ID option
	skipMe      bool
	tests       map[string]predicate // by option
}

func (k *clientFilter) matches(i *Info, me int64) bool {
	if id := i.Sess.ID; k.skipMe && id == me || k.ids != nil && !k.ids[id] || k.notIDs[id] {
		return false
	}
	for _, test := range k.tests {
		if !test(i) {
			return false
		}
	}
	return true
}

// visibleTo selects the connections that the caller may list, kill or unblock. An endpoint client sees neither the links, which
// carry other clients' requests, nor the connection to this node's primary. From another node it sees only endpoint clients, because
// other ids are not unique in the cluster.
func (f *family) visibleTo(me *session.Session) predicate {
	if !me.Endpoint() {
		return func(*Info) bool { return true }
	}
	if own := new(Info); f.Clients.Get(me.ID, own) && own.Link && !own.InProcess {
		return func(i *Info) bool { return i.Endpoint }
	}
	return func(i *Info) bool { return !i.Link && !i.Sess.Has(session.Primary) }
}

// eachMatch visits the matching clients in order of id.
func (f *family) eachMatch(k clientFilter, me *session.Session, visit func(*Info)) {
	visible := f.visibleTo(me)
	try := func(i *Info) bool {
		if visible(i) && k.matches(i, me.ID) {
			visit(i)
		}
		return true
	}
	if k.ids == nil {
		f.Clients.Each(try)
		return
	}
	for _, id := range slices.Sorted(maps.Keys(k.ids)) {
		if i := new(Info); f.Clients.Get(id, i) {
			try(i)
		}
	}
}

func (f *family) parseFilter(args [][]byte, skipMe bool) (k clientFilter, err resp.Error) {
	k = clientFilter{skipMe: skipMe, notIDs: map[int64]bool{}, tests: map[string]predicate{}}
	for len(args) > 0 && err == "" {
		if len(args) == 1 || len(args[0]) > len("NOT-LIB-NAME") {
			return k, resp.ErrSyntax
		}
		option, arg, used := strings.ToUpper(string(args[0])), args[1], 1
		switch option {
		case "ID":
			k.ids = map[int64]bool{}
			used, err = parseIDs(args[1:], k.ids, errClientID)
		case "NOT-ID":
			used, err = parseIDs(args[1:], k.notIDs, resp.ErrSyntax)
		case "SKIPME":
			k.skipMe = command.Is(arg, "YES")
			if !k.skipMe && !command.Is(arg, "NO") {
				err = resp.ErrSyntax
			}
		case "MAXAGE":
			k.tests[option], err = atLeast("maxage", arg, func(i *Info) int64 { return i.AgeSeconds })
		case "IDLE":
			k.tests[option], err = atLeast("idle", arg, func(i *Info) int64 { return i.IdleSeconds })
		default:
			var test predicate
			test, err = f.parseProperty(option, arg)
			negated := strings.HasPrefix(option, "NOT-")
			k.tests[option] = func(i *Info) bool { return test(i) != negated }
		}
		args = args[1+used:]
	}
	return k, err
}

// parseIDs adds the leading integers of args to ids and returns their number.
func parseIDs(args [][]byte, ids map[int64]bool, ifNone resp.Error) (n int, err resp.Error) {
	for ; n < len(args); n++ {
		id, ok := parseInt(args[n])
		if !ok {
			break
		}
		if id < 1 {
			return 0, errClientID
		}
		ids[id] = true
	}
	if n == 0 {
		return 0, ifNone
	}
	return n, ""
}

func atLeast(name string, arg []byte, seconds func(*Info) int64) (predicate, resp.Error) {
	n, ok := parseInt(arg)
	switch {
	case !ok:
		return nil, resp.Errorf("ERR %s is not an integer or out of range", name)
	case n < 1:
		return nil, resp.Errorf("ERR %s should be greater than 0", name)
	}
	return func(i *Info) bool { return seconds(i) >= n }, ""
}

// textProperties are compared for equality. An empty property matches nothing.
var textProperties = map[string]func(*Info) string{
	"ADDR":     func(i *Info) string { return i.Addr },
	"LADDR":    func(i *Info) string { return i.LocalAddr },
	"IP":       func(i *Info) string { host, _, _ := net.SplitHostPort(i.Addr); return host },
	"NAME":     func(i *Info) string { return i.Sess.Name() },
	"LIB-NAME": func(i *Info) string { name, _ := i.Sess.Lib(); return name },
	"LIB-VER":  func(i *Info) string { _, version := i.Sess.Lib(); return version },
}

// parseProperty returns the test of an option that can be negated, ignoring its NOT- prefix.
func (f *family) parseProperty(option string, arg []byte) (predicate, resp.Error) {
	property := strings.TrimPrefix(option, "NOT-")
	if text := textProperties[property]; text != nil {
		return func(i *Info) bool { return len(arg) > 0 && text(i) == string(arg) }, ""
	}
	switch property {
	case "TYPE":
		k, ok := parseKind(arg)
		if !ok {
			return nil, errUnknownKind(arg)
		}
		return func(i *Info) bool { return i.kind() == k }, ""
	case "USER":
		if f.Users.Get(string(arg)) == nil {
			return nil, resp.Errorf("ERR No such user '%s'", arg)
		}
		return func(i *Info) bool { a := i.Sess.Account(); return a != nil && a.Name == string(arg) }, ""
	case "DB":
		db, ok := parseInt(arg)
		if !ok {
			return nil, resp.Errorf("ERR %s is not an integer or out of range", option)
		}
		if db < 0 || db >= int64(f.Databases) {
			return nil, resp.Errorf("ERR %s number should be between 0 and %d", option, f.Databases-1)
		}
		return func(i *Info) bool { return int64(i.Sess.DB()) == db }, ""
	case "FLAGS":
		return hasLetters(option, arg, "OSMPxbtRBdcuAUreTIiEN", (*Info).flags)
	case "CAPA":
		return hasLetters(option, arg, "r", (*Info).capabilities)
	}
	return nil, resp.ErrSyntax
}

func (i *Info) capabilities() string {
	if i.Sess.Has(session.Redirect) {
		return "r"
	}
	return ""
}

func hasLetters(option string, arg []byte, known string, letters func(*Info) string) (predicate, resp.Error) {
	wanted := "" // without repeats, which bounds the work per client
	for _, letter := range arg {
		if strings.IndexByte(known, letter) < 0 {
			property, negated := strings.CutPrefix(option, "NOT-")
			if !negated {
				option = "provided"
			}
			return nil, resp.Errorf("ERR Unknown %s found in the %s filter: %s", strings.ToLower(property), option, arg)
		}
		if strings.IndexByte(wanted, letter) < 0 {
			wanted += string(letter)
		}
	}
	return func(i *Info) bool { return strings.Trim(wanted, letters(i)) == "" }, ""
}
