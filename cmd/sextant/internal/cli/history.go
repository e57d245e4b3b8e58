package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// maxHistory is the number of lines that the history file keeps between sessions.
const maxHistory = 1000

// history implements readline.History. Lines that may contain a password stay in memory.
type history struct {
	file  string // empty if the history is not saved
	lines []string
}

// loadHistory reads and trims the file. An unusable file must not prevent a session, as in a
// read-only container, so the history then stays in memory.
func loadHistory(file string) *history {
	text, _ := os.ReadFile(file)
	h := &history{file: file, lines: splitLines(string(text))}
	if extra := len(h.lines) - maxHistory; extra > 0 {
		h.lines = h.lines[extra:]
		_ = os.WriteFile(file, []byte(strings.Join(h.lines, "\n")+"\n"), 0o600)
	}
	return h
}

func (h *history) Write(text string) (int, error) {
	for _, line := range splitLines(text) {
		h.lines = append(h.lines, line)
		if h.file != "" && !mayHoldSecret(line) && appendLine(h.file, line) != nil {
			h.file = ""
		}
	}
	return len(h.lines), nil
}

func appendLine(file, line string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, _ = f.WriteString(line + "\n") // a lost history line is harmless
	return f.Close()
}

func (h *history) GetLine(i int) (string, error) {
	if i < 0 || i >= len(h.lines) {
		return "", fmt.Errorf("no history line %d", i)
	}
	return h.lines[i], nil
}

func (h *history) Len() int { return len(h.lines) }

// Dump has the signature that readline.History requires.
func (h *history) Dump() any { return h.lines }

func mayHoldSecret(line string) bool {
	argv, ok := SplitLine(strings.ToLower(line))
	if !ok || len(argv) == 0 {
		return !ok
	}
	argv, _ = cutRepeat(argv)
	switch argv[0] {
	case "auth":
		return true
	case "acl":
		return slices.Contains(argv, "setuser")
	case "config", "sentinel", "hello", "migrate":
		// This covers AUTH, AUTH2, requirepass, masterauth, auth-pass, tls-key-file-pass and similar names.
		return !slices.Contains(argv[:min(2, len(argv))], "get") && slices.ContainsFunc(argv[1:], func(word string) bool {
			return strings.Contains(word, "auth") || strings.Contains(word, "pass") || strings.Contains(word, "secret")
		})
	}
	return false
}
