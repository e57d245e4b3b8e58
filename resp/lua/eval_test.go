package lua_test

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/lua"
)

// alone is the host of a script that calls no commands.
type alone struct{ calls int }

func (h *alone) Call(argv [][]byte, _ int) []byte {
	h.calls++
	return []byte("-ERR Unknown Redis command called from script\r\n")
}
func (*alone) Allowed([][]byte) (ok, known bool) { return false, false }
func (*alone) SetRepl(int)                       {}
func (*alone) LoopIndex() int                    { return 0 }
func (*alone) Interrupt() string                 { return "" }

// eval runs one script on a machine of its own and returns its reply.
func eval(t testing.TB, src string) string {
	e := lua.New(lua.Options{MemoryLimit: func() int64 { return 64 << 20 }})
	out := resp.NewWriter(nil, resp.RESP2)
	s, err := e.Compile([]byte(src), false)
	if err != "" {
		return string(err)
	}
	e.Eval(s, nil, nil, &alone{}, out)
	return text(t, out.Bytes())
}

// text is a reply that is one string or error.
func text(t testing.TB, reply []byte) string {
	v, err := resp.NewReader(bytes.NewReader(reply), resp.ReadLimits{}).ReadValue()
	require.NoError(t, err, "%q", reply)
	return v.Text()
}

// chunks are the pieces of a file, each as a script that shows what the piece returns.
func chunks(t testing.TB, file string) (pieces, scripts []string) {
	prelude, err := os.ReadFile("testdata/prelude.lua")
	require.NoError(t, err)
	src, err := os.ReadFile(file)
	require.NoError(t, err)
	for _, piece := range strings.Split(strings.TrimSuffix(string(src), "\n"), "\n----\n") {
		pieces = append(pieces, piece)
		scripts = append(scripts, strings.TrimSuffix(string(prelude), "\n")+" "+piece+" \nend))")
	}
	return pieces, scripts
}
