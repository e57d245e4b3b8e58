package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"strconv"
	"strings"

	"github.com/reeflective/readline"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// Script runs the commands in input, one per line. Like redis-cli, it reports a failed command and
// continues. It returns an error only if it cannot read the input.
func (s *Session) Script(ctx context.Context, input io.Reader, table *command.Table) error {
	s.interactive = true
	s.report(s.connect(ctx))
	for lines := bufio.NewReader(input); ; {
		line, err := lines.ReadString('\n')
		if err != nil && err != io.EOF {
			return fmt.Errorf("reading standard input: %w", err)
		}
		if quit := s.runLine(ctx, line, catalog{table}); quit || err == io.EOF {
			return nil
		}
	}
}

// Help prints the help on a command or group, without connecting.
func (s *Session) Help(table *command.Table, topic []string) error {
	return s.write([]byte(catalog{table}.help(topic)))
}

// Prompt runs the line editor on the process's terminal until the user quits. An empty
// historyFile keeps the history in memory.
func (s *Session) Prompt(ctx context.Context, table *command.Table, historyFile string) error {
	s.interactive = true
	s.report(s.connect(ctx))
	commands := catalog{table}
	editor := newEditor(commands, loadHistory(historyFile))
	editor.Prompt.Primary(s.prompt)
	for {
		text, err := editor.Readline()
		switch {
		case errors.Is(err, readline.ErrInterrupt) && text != "":
			continue
		case errors.Is(err, readline.ErrInterrupt) || errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("reading the terminal: %w", err)
		}
		if s.runEntered(ctx, text, commands) {
			return nil
		}
	}
}

// runEntered runs the text of one prompt, which has several lines after a paste. Ctrl-C interrupts it.
func (s *Session) runEntered(ctx context.Context, text string, commands catalog) (quit bool) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	for _, line := range splitLines(text) {
		if s.runLine(ctx, line, commands) {
			return true
		}
		if ctx.Err() != nil {
			fmt.Fprintln(s.out)
			s.Close()
			s.report(s.connect(context.WithoutCancel(ctx)))
			break
		}
	}
	return false
}

func splitLines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
}

func newEditor(commands catalog, h *history) *readline.Shell {
	editor := readline.NewShell()
	for name, on := range map[string]bool{
		"completion-ignore-case": true,
		"convert-meta":           false, // with the next two: accept UTF-8
		"input-meta":             true,
		"output-meta":            true,
		"cursor-position-probe":  false, // the probe stalls on terminals that do not answer it
	} {
		_ = editor.Config.Set(name, on) // Set cannot fail
	}
	editor.History.Add("history", h)
	editor.Completer = func(line []rune, cursor int) readline.Completions {
		return readline.CompleteValues(commands.complete(string(line[:cursor]))...)
	}
	editor.Hint.SetProvider(func(line []rune, _ int) []rune {
		if hint := commands.hint(string(line)); hint != "" {
			return []rune("\x1b[2m" + hint + "\x1b[0m")
		}
		return nil
	})
	return editor
}

func (s *Session) prompt() string {
	if s.conn == nil && s.unreachable {
		return "not connected> "
	}
	prompt := s.opts.Addr
	if s.opts.DB != 0 {
		prompt += fmt.Sprintf("[%d]", s.opts.DB)
	}
	if s.inMulti {
		prompt += "(TX)"
	}
	return prompt + "> "
}

func (s *Session) report(err error) {
	s.unreachable = err != nil
	if s.unreachable {
		fmt.Fprintln(s.errOut, err)
	}
}

// SplitLine splits a line into arguments, with the quoting rules of redis-cli.
func SplitLine(line string) (argv []string, ok bool) {
	words, ok := resp.SplitArgs([]byte(line), nil)
	for _, word := range words {
		argv = append(argv, string(word))
	}
	return argv, ok
}

// cutRepeat removes the count from a command such as "3 PING".
func cutRepeat(argv []string) (_ []string, repeat int) {
	if len(argv) > 1 {
		if n, err := strconv.Atoi(argv[0]); err == nil {
			return argv[1:], n
		}
	}
	return argv, 1
}

func (s *Session) runLine(ctx context.Context, line string, commands catalog) (quit bool) {
	argv, ok := SplitLine(line)
	if !ok {
		fmt.Fprintln(s.out, "Invalid argument(s)")
		return false
	}
	if len(argv) == 0 {
		return false
	}
	argv, repeat := cutRepeat(argv)
	switch name := strings.ToLower(argv[0]); {
	case repeat <= 0:
		fmt.Fprintln(s.out, "Invalid redis-cli repeat command option value.")
	case name == "quit" || name == "exit":
		return true
	case name == "help" || name == "?":
		fmt.Fprint(s.out, commands.help(argv[1:]))
	case name == "clear" && len(argv) == 1:
		fmt.Fprint(s.out, "\x1b[H\x1b[2J")
	case name == "connect" && len(argv) == 3:
		s.Close()
		s.opts.Network, s.opts.Addr = "tcp", net.JoinHostPort(argv[1], argv[2])
		s.report(s.connect(ctx))
	default:
		if err := s.Run(ctx, argv, repeat); ctx.Err() == nil {
			s.report(err)
		}
	}
	return false
}
