package cli

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/resp"
)

func TestCompletionHintsAndHelp(t *testing.T) {
	table, err := node.DocTable()
	require.NoError(t, err)
	c := catalog{table}
	for line, want := range map[string][]string{
		"hgeta":         {"hgetall"},
		"CONFIG RE":     {"RESETSTAT", "REWRITE"},
		"help zrangest": {"zrangestore"},
		"set k v ke":    {"keepttl"},
		"set ke":        nil,
		"nosuch ":       nil,
		`set "a b`:      nil,
	} {
		assert.Equal(t, want, c.complete(line), line)
	}
	for line, want := range map[string]string{
		"get":             "key",
		"get k":           "",
		"3 hset k":        "field value [field value ...]",
		"expire k":        "seconds [NX|XX|GT|LT]",
		"expire k 1 nx":   "",
		"client setname ": "connection-name",
		"nosuch":          "",
		"":                "",
	} {
		assert.Equal(t, want, c.hint(line), line)
	}
	assert.Contains(t, c.help([]string{"config"}), "CONFIG REWRITE\n")
	assert.Contains(t, c.help([]string{"@list"}), "LPUSH key element [element ...]\n")
}

func TestTransactionDoesNotContinueOnANewConnection(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	var accepted atomic.Int32
	go func() { // answers one command on each connection
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			accepted.Add(1)
			if _, err := conn.Read(make([]byte, 1024)); err == nil {
				_, _ = conn.Write([]byte("+OK\r\n"))
			}
			_ = conn.Close()
		}
	}()
	s := NewSession(Options{Network: "tcp", Addr: listener.Addr().String()}, io.Discard, io.Discard)
	defer s.Close()
	run := func(argv ...string) error { return s.Run(t.Context(), argv, 1) }

	require.NoError(t, run("MULTI"))
	require.Error(t, run("DECR", "from"))
	require.ErrorIs(t, run("INCR", "to"), errLostMulti)
	require.ErrorIs(t, run("EXEC"), errLostMulti)
	require.EqualValues(t, 1, accepted.Load())
	require.NoError(t, run("PING"))
}

func TestHistoryFileOmitsSecretsAndIsBounded(t *testing.T) {
	file := filepath.Join(t.TempDir(), "history")
	kept := []string{"GET password", "CONFIG GET requirepass", "HELLO 3"}
	secret := []string{"AUTH x", "2 auth u x", "HELLO 3 AUTH u x", "ACL SETUSER u >x", "CONFIG SET save '' masterauth x",
		"MIGRATE h 1 k 0 1 AUTH2 u x", "SENTINEL SET m auth-pass x", `AUTH "x`}
	h := loadHistory(file)
	count, err := h.Write(strings.Join(append(secret, kept...), "\n"))
	require.NoError(t, err)
	assert.Equal(t, len(kept)+len(secret), count)
	assert.Equal(t, kept, loadHistory(file).lines)
	info, err := os.Stat(file)
	require.NoError(t, err)
	assert.Equal(t, os.FileMode(0o600), info.Mode())

	_, err = h.Write(strings.Repeat("PING\n", maxHistory))
	require.NoError(t, err)
	loadHistory(file)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	assert.Equal(t, strings.Repeat("PING\n", maxHistory), string(text))
}

func TestParseRedirect(t *testing.T) {
	for text, want := range map[string]redirect{
		"MOVED 1 db:7000":  {"1", "db:7000", false},
		"MOVED 1 ::1:7000": {"1", "[::1]:7000", false},
		"ASK 2 :7001":      {"2", "entry:7001", true},
		"MOVED 1 nowhere":  {},
		"ERR a b:1":        {},
	} {
		got, _ := parseRedirect(resp.Value{Kind: resp.KindError, Str: []byte(text)}, "entry:6379")
		assert.Equal(t, want, got, text)
	}
}

func FuzzQuotedTextReadsBack(f *testing.F) {
	f.Add("é \"q\" \\ \x00\a\b\f\t\r\n\x7f\xff")
	f.Fuzz(func(t *testing.T, text string) {
		argv, ok := SplitLine(string(resp.AppendQuoted(nil, []byte(text))))
		require.True(t, ok)
		require.Equal(t, []string{text}, argv)
	})
}
