package replay

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/value"
)

// Modules decides which module commands of one source are known to have the same effect on Sextant. One goroutine owns it.
type Modules struct {
	valkey  bool
	redis88 bool // the version that Sextant follows
	// redis812 is set for Redis 8.12 and later, where a sketch can have narrow counters and a JSON write can create its parents.
	redis812 bool
	// ignoresZeroScores is set for Redis before 8.10, where FT.SUGADD with a score of 0 changes no suggestion.
	ignoresZeroScores bool
	parser            value.JSONBuilder
}

// NewModules returns the Modules of the server with this INFO.
func NewModules(info map[string]string) *Modules {
	var major, minor int
	_, _ = fmt.Sscanf(info["redis_version"], "%d.%d", &major, &minor)
	redis := info["server_name"] != "sextant"
	return &Modules{
		valkey: info["valkey_version"] != "", redis88: redis && major == 8 && minor == 8,
		redis812:          redis && (major > 8 || major == 8 && minor >= 11), // 8.11 is its prerelease
		ignoresZeroScores: redis && (major < 8 || major == 8 && minor < 10),
	}
}

// Adapt replaces each module command, such as JSON.DEL, with one that has the same effect, or else with a copy of its key.
func (m *Modules) Adapt(steps []Step) {
	for i, step := range steps {
		if step.Argv != nil && strings.Contains(step.Argv[0], ".") {
			steps[i].Argv = m.equivalent(step.Argv)
		}
	}
}

func (m *Modules) equivalent(argv []string) []string {
	name, key, args := argv[0], argv[1], argv[2:]
	if strings.HasPrefix(name, "TS.") {
		return equivalentForSeries(argv)
	}
	// The shape of a new filter depends on the source's configuration. The target rejects NOCREATE, and the filter is then copied.
	insert := func(command string, items []string) []string {
		return append([]string{command, key, "NOCREATE", "ITEMS"}, items...)
	}
	switch name {
	case "BF.RESERVE", "CF.RESERVE":
		return nil
	case "BF.ADD", "BF.MADD":
		return insert("BF.INSERT", args)
	case "CF.ADD":
		return insert("CF.INSERT", args)
	case "CF.ADDNX":
		return insert("CF.INSERTNX", args)
	case "BF.INSERT", "CF.INSERT", "CF.INSERTNX":
		if at := slices.IndexFunc(args, func(word string) bool { return strings.EqualFold(word, "ITEMS") }); at >= 0 {
			return insert(name, args[at+1:])
		}
		return nil
	case "CF.DEL":
		return argv
	case "FT.SUGADD", "FT.SUGDEL":
		if m.sameSuggestion(args) {
			return argv
		}
		return nil
	case "CMS.INCRBY":
		if m.redis812 { // the source rejects an increment that overflows a narrow counter, and the target would not
			return nil
		}
		return argv
	}
	if (m.redis88 || m.commonJSON(name, args)) && !slices.ContainsFunc(jsonValues(name, args), m.parsesDifferently) {
		return argv
	}
	return nil
}

// sameSuggestion reports whether the source reads the text and any score in args as Sextant does. RediSearch keeps 16 bits of each
// character, and decodes invalid UTF-8 in its own way.
func (m *Modules) sameSuggestion(args []string) bool {
	if len(args) == 0 || strings.ContainsFunc(args[0], func(r rune) bool { return r >= utf8.RuneError }) {
		return false
	}
	if len(args) == 1 {
		return true
	}
	score, ok := value.ParseScore([]byte(args[1]))
	return ok && (float32(score) != 0 || !m.ignoresZeroScores)
}

// plainPath matches the paths that consist of simple names and of indexes from the start. Other syntax varies between modules.
var plainPath = regexp.MustCompile(`^(\.|(\$|\.?[A-Za-z_]\w*)(\.[A-Za-z_]\w*|\[(0|[1-9]\d{0,8}|"[\w:@-]+"|'[\w:@-]+')\])*)$`)

// commonJSON reports whether a command is a JSON write that means the same in the source's module as in Redis 8.8.
func (m *Modules) commonJSON(name string, args []string) bool {
	path := "$"
	if len(args) > 0 {
		path, args = args[0], args[1:]
	}
	if !plainPath.MatchString(path) {
		return false
	}
	switch name {
	case "JSON.SET", "JSON.ARRAPPEND", "JSON.ARRINSERT", "JSON.ARRPOP", "JSON.TOGGLE", "JSON.NUMINCRBY":
		return true
	case "JSON.STRAPPEND": // Valkey ends the string at a NUL
		return len(args) == 1 && !strings.Contains(args[0], `\u0000`)
	case "JSON.ARRTRIM": // Valkey does not count from the end
		return !strings.Contains(strings.Join(args, ""), "-")
	case "JSON.MERGE":
		return !m.valkey && len(args) == 1 && !strings.Contains(args[0], "null")
	case "JSON.DEL", "JSON.FORGET":
		// Sextant deletes the key with its last top-level entry. It also reorders the members of an object, which Valkey does not.
		nested := strings.ContainsAny(strings.TrimLeft(path, "$.["), ".[")
		element := strings.HasSuffix(strings.TrimRight(path, "0123456789]"), "[")
		return path == "$" || path == "." || nested && (element || !m.valkey)
	}
	return false
}

// jsonValues returns the arguments that are JSON text.
func jsonValues(name string, args []string) []string {
	if len(args) > 1 {
		switch name {
		case "JSON.SET", "JSON.MERGE", "JSON.NUMINCRBY", "JSON.NUMMULTBY":
			return args[1:2]
		case "JSON.ARRAPPEND", "JSON.ARRINSERT":
			return args[1:]
		}
	}
	return nil
}

// negativeZero matches -0, which is the integer 0 in Valkey and a float in Redis 8.8.
var negativeZero = regexp.MustCompile(`-0([\s,\]}]|$)`)

// parsesDifferently reports whether the source may get another value from text. Valkey keeps the digits of a number, and Redis
// does not always choose the nearest float.
func (m *Modules) parsesDifferently(text string) bool {
	if !m.redis88 && negativeZero.MatchString(text) {
		return true
	}
	var audit value.JSONAudit
	m.parser.Audit = &audit
	defer m.parser.Reset()
	_, err := m.parser.Parse([]byte(text), value.JSONFloat64)
	return err != nil || audit.Changes() != "" || audit.LongFloats && !m.valkey
}

// Doubts reports whether the target's reply to an adapted command shows that the source may have another result.
func (m *Modules) Doubts(name string, reply resp.Value) bool {
	if m.redis812 && strings.HasPrefix(name, "JSON.") && matchedNothing(reply) { // json-auto-create-deep-paths
		return true
	}
	switch name {
	case "JSON.NUMINCRBY": // Valkey prints a whole float as an integer
		result := strings.TrimSuffix(reply.Text(), "]")
		return m.valkey && (strings.HasSuffix(result, ".0") || strings.Contains(result, "e"))
	case "BF.INSERT", "CF.INSERT", "CF.INSERTNX": // the source's filter may have been allowed to grow further
		return slices.ContainsFunc(reply.Elems, func(v resp.Value) bool { return v.Err() != nil || v.Int < 0 })
	}
	return false
}

func matchedNothing(reply resp.Value) bool {
	return reply.IsNull() || reply.Kind == resp.KindArray && len(reply.Elems) == 0 || string(reply.Str) == "[]"
}
