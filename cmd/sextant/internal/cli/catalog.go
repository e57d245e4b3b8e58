package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp/command"
)

// catalog derives completions, hints and help from the command table.
type catalog struct{ table *command.Table }

const generalHelp = `  help COMMAND        show the syntax of a command
  help @GROUP         list the commands of a group, such as @list
  N COMMAND           run a command N times
  connect HOST PORT   connect to another server
  clear               clear the screen
  quit                exit
Tab completes a name, Ctrl-R searches the history, and Ctrl-C interrupts a command.
`

// lookup returns the command or subcommand that argv begins with, or nil, and its arguments.
func (c catalog) lookup(argv []string) (*command.Command, []string) {
	if len(argv) == 0 {
		return nil, nil
	}
	if len(argv) > 1 {
		if sub := c.table.Get(argv[0] + "|" + argv[1]); sub != nil {
			return sub, argv[2:]
		}
	}
	return c.table.Get(argv[0]), argv[1:]
}

// complete returns the candidates for the last word of line, in the letter case of that word.
func (c catalog) complete(line string) (candidates []string) {
	start := strings.LastIndexByte(line, ' ') + 1
	prefix := line[start:]
	argv, ok := SplitLine(line[:start])
	if !ok {
		return nil
	}
	if len(argv) > 0 && strings.EqualFold(argv[0], "help") {
		argv = argv[1:]
	}
	var words []string
	switch cmd, args := c.lookup(argv); {
	case len(argv) == 0:
		for _, cmd := range c.table.Commands() {
			words = append(words, cmd.Name)
		}
	case cmd == nil:
	case len(cmd.Sub) > 0 && len(args) == 0:
		for i := range cmd.Sub {
			words = append(words, cmd.Sub[i].Name)
		}
	default:
		if rest := remaining(cmd.Grammar(), args); len(rest) > 0 && (!isPositional(rest[0]) || rest[0].Multiple) {
			words = tokens(rest)
		}
	}
	for _, word := range words {
		if !strings.HasPrefix(word, strings.ToUpper(prefix)) {
			continue
		}
		if prefix != strings.ToUpper(prefix) {
			word = strings.ToLower(word)
		}
		candidates = append(candidates, word)
	}
	slices.Sort(candidates)
	return slices.Compact(candidates)
}

// hint returns the syntax of the arguments that can follow line.
func (c catalog) hint(line string) string {
	argv, ok := SplitLine(line)
	argv, _ = cutRepeat(argv)
	cmd, args := c.lookup(argv)
	if !ok || cmd == nil {
		return ""
	}
	return syntax(remaining(cmd.Grammar(), args), " ")
}

// remaining removes the leading positional arguments that typed supplies, and the options that it names.
func remaining(grammar []command.Arg, typed []string) []command.Arg {
	for len(grammar) > 0 && len(typed) > 0 && isPositional(grammar[0]) && !grammar[0].Multiple {
		grammar, typed = grammar[1:], typed[1:]
	}
	return slices.DeleteFunc(slices.Clone(grammar), func(a command.Arg) bool {
		names := tokens([]command.Arg{a})
		return !a.Multiple && slices.ContainsFunc(typed, func(word string) bool { return slices.Contains(names, strings.ToUpper(word)) })
	})
}

func isPositional(a command.Arg) bool { return !a.Optional && a.Token == "" && len(a.Args) == 0 }

func tokens(grammar []command.Arg) (words []string) {
	for _, a := range grammar {
		if a.Token != "" {
			words = append(words, a.Token)
		}
		words = append(words, tokens(a.Args)...)
	}
	return words
}

// syntax renders arguments in the notation of the Redis manual.
func syntax(grammar []command.Arg, separator string) string {
	parts := make([]string, len(grammar))
	for i, a := range grammar {
		var text string
		switch {
		case a.Type == command.OneOf:
			text = syntax(a.Args, "|")
		case a.Type == command.Block:
			text = syntax(a.Args, " ")
		case a.Type != command.PureToken:
			text = a.Name
		}
		repeated := text
		text = strings.TrimSpace(a.Token + " " + text)
		if a.MultipleToken {
			repeated = text
		}
		if a.Multiple {
			text += " [" + repeated + " ...]"
		}
		if a.Optional {
			text = "[" + text + "]"
		}
		parts[i] = text
	}
	return strings.Join(parts, separator)
}

// help describes a command and its subcommands, or a group written as @name.
func (c catalog) help(topic []string) string {
	if len(topic) == 0 {
		return generalHelp
	}
	named, _ := c.lookup(topic)
	var text strings.Builder
	for _, cmd := range c.table.All() {
		if cmd == named || named != nil && cmd.Parent() == named || strings.EqualFold(topic[0], "@"+string(cmd.Group)) {
			usage := strings.TrimSpace(strings.ReplaceAll(cmd.FullName(), "|", " ") + " " + syntax(cmd.Grammar(), " "))
			fmt.Fprintf(&text, "\n  %s\n  summary: %s\n  since: %s\n  group: %s\n", usage, cmd.Doc.Summary, cmd.Since, cmd.Group)
		}
	}
	if text.Len() == 0 {
		return fmt.Sprintf("No command or group is named %q.\n", topic[0])
	}
	return text.String() + "\n"
}
