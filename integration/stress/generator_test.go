//go:build integration

package stress

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// tags is the number of hash tags, and so of the slots with keys.
const tags = 24

var types = slices.Sorted(maps.Keys(fixtures))

// generator makes calls from the grammar of the command table and from templates. One goroutine owns it.
type generator struct {
	random  *rand.Rand
	peers   []*proc.Node      // the only addresses that a call can name
	replies map[string]string // the last one of each command that a template refers to

	// Of the current request.
	tag       int
	scattered bool // each key has a tag of its own
	keyType   command.Group
	repeats   int // of each repeatable argument, so that counts such as numkeys are right
}

func newGenerator(seed uint64, peers []*proc.Node) *generator {
	g := &generator{random: rand.New(rand.NewPCG(seed, 1)), peers: peers, keyType: command.String,
		replies: map[string]string{"DUMP": "", "FUNCTION-DUMP": "", "FT._DUMP": "", "SCRIPT-LOAD": "", "CLIENT-ID": "0",
			"XADD": "1-1", "FT.AGGREGATE": "0"}}
	g.nextRequest()
	return g
}

func (g *generator) oneIn(n int) bool { return g.random.IntN(n) == 0 }

func (g *generator) nextRequest() { g.tag, g.scattered = g.random.IntN(tags), g.oneIn(4) }

// remember keeps a reply that later calls use as an argument. Of an array, it keeps the last element.
func (g *generator) remember(argv []string, reply resp.Value) {
	if n := len(reply.Elems); n > 0 {
		reply = reply.Elems[n-1]
	}
	for _, name := range []string{argv[0], strings.Join(argv[:min(2, len(argv))], "-")} {
		if _, wanted := g.replies[name]; wanted && reply.Err() == nil && !reply.IsNull() && reply.Text() != "QUEUED" {
			g.replies[name] = reply.Text()
		}
	}
}

// calls returns a call of cmd. Half of the time, calls that create a key of its type come first.
func (g *generator) calls(cmd *command.Command) (calls [][]string) {
	g.keyType, g.repeats = cmd.Group, 1+g.random.IntN(3)
	if fixtures[cmd.Group] == "" {
		g.keyType = pick(g.random, types...)
	}
	if cmd.HasKeys() && g.oneIn(2) {
		calls = g.pipeline(fixtures[g.keyType])
	}
	if prelude, ok := preludes[cmd.FullName()]; ok {
		calls = append(calls, g.pipeline(prelude)...)
	}
	argv := strings.Split(cmd.FullName(), "|")
	if form, ok := forms[cmd.FullName()]; ok {
		return append(calls, append(argv, g.pipeline(form)[0]...))
	}
	return append(calls, g.appendArguments(argv, cmd.Group, cmd.Grammar()))
}

func (g *generator) appendArguments(argv []string, group command.Group, grammar []command.Arg) []string {
	for _, arg := range grammar {
		times := 1
		switch {
		case arg.Optional && (arg.Type != command.KeyArg || !arg.Multiple) && !g.oneIn(3): // numkeys has announced repeatable keys
			continue
		case arg.Multiple:
			times = g.repeats
		}
		for i := range times {
			if arg.Token != "" && (i == 0 || arg.MultipleToken) {
				argv = append(argv, arg.Token)
			}
			switch arg.Type {
			case command.PureToken:
			case command.OneOf:
				argv = g.appendArguments(argv, group, []command.Arg{pick(g.random, arg.Args...)})
			case command.Block:
				argv = g.appendArguments(argv, group, arg.Args)
			case command.KeyArg:
				argv = append(argv, g.value("key"))
			default:
				argv = append(argv, g.value(string(group)+" "+arg.Name, arg.Name, string(arg.Type)))
			}
		}
	}
	return argv
}

// pipeline expands a template of calls, which semicolons separate.
func (g *generator) pipeline(template string) (calls [][]string) {
	for call := range strings.SplitSeq(pick(g.random, strings.Split(template, "|")...), ";") {
		argv := strings.Fields(call)
		for i, arg := range argv {
			argv[i] = g.expand(arg)
		}
		calls = append(calls, argv)
	}
	return calls
}

func (g *generator) expand(text string) string {
	before, rest, found := strings.Cut(text, "<")
	if !found {
		return text
	}
	name, after, _ := strings.Cut(rest, ">")
	return before + g.value(name) + g.expand(after)
}

// value returns a value for the first of the names that it knows. @COMMAND is the last reply to that command.
func (g *generator) value(names ...string) string {
	for _, name := range names {
		if template, ok := values[name]; ok {
			return g.expand(pick(g.random, strings.Split(template, "|")...))
		}
		if called, ok := strings.CutPrefix(name, "@"); ok {
			return g.replies[called]
		}
		switch name {
		case "key":
			return g.expand("<type>{<tag>}<bit>")
		case "type":
			return string(g.keyType)
		case "tag":
			if g.scattered {
				g.tag = g.random.IntN(tags)
			}
			return strconv.Itoa(g.tag)
		case "slot":
			return fmt.Sprint(slot.OfString(strconv.Itoa(g.tag)))
		case "n":
			return strconv.Itoa(1 + g.random.IntN(300))
		case "text":
			return strings.Repeat(g.expand("record <n> "), 1+g.random.IntN(1<<g.random.IntN(7)))
		case "now":
			return fmt.Sprint(time.Now().Unix())
		case "numkeys", "numfields", "numids", "numranges", "num-vertices":
			return strconv.Itoa(g.repeats)
		case "host":
			return g.peers[0].Host
		case "port":
			return strconv.Itoa(pick(g.random, g.peers...).Port)
		case "node-id":
			return cmp.Or(pick(g.random, g.peers...).ID, "none")
		}
	}
	panic(fmt.Sprint("the vocabulary has no value for ", names))
}

// wrap returns the calls unchanged, inside scripts, inside a transaction, or inside both.
func (g *generator) wrap(calls [][]string) [][]string {
	if g.oneIn(4) {
		for i, argv := range calls {
			calls[i] = append(g.pipeline("EVAL <forward> 0|EVAL <forward> 1 <key>|EVAL_RO <forward> 1 <key>")[0], argv...)
		}
	}
	if g.oneIn(4) {
		return slices.Concat(g.pipeline("MULTI|WATCH <key>; MULTI|MULTI; EXISTS <key>"), calls, g.pipeline("EXEC|EXEC|CONFIG GET hz; EXEC"))
	}
	return calls
}
