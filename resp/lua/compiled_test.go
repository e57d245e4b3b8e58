package lua_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/lua"
)

func numberedScript(t *testing.T, e *lua.Engine, i int, load bool) *lua.Script {
	s, err := e.Compile(fmt.Append(nil, "#!lua\n", strings.Repeat("if ARGV[1] then return 0 end\n", 30), "return ", i), load)
	require.Empty(t, err)
	return s
}

func requireResult(t *testing.T, e *lua.Engine, s *lua.Script, want int) {
	out := resp.NewWriter(nil, resp.RESP2)
	e.Eval(s, nil, nil, &alone{}, out)
	require.Equal(t, fmt.Sprintf(":%d\r\n", want), string(out.Bytes()))
}

func TestLoadedScriptsOutliveTheirCode(t *testing.T) {
	const limit = 200 << 10
	e := lua.New(lua.Options{CacheLimit: func() int64 { return limit }})
	var scripts []*lua.Script
	for i := range 100 {
		scripts = append(scripts, numberedScript(t, e, i, true))
	}
	source := e.CacheBytes()
	require.Equal(t, source, e.LoadedBytes())
	require.Less(t, source, int64(2*len(scripts)*len(scripts[0].Body)))
	for range 2 {
		for i, s := range scripts {
			requireResult(t, e, e.Find([]byte(s.SHA)), i)
			require.LessOrEqual(t, e.CacheBytes(), source+limit)
		}
	}
	e.DropIdleCode()
	require.Greater(t, e.CacheBytes(), source, "scripts that have just run keep their code")
	e.DropIdleCode()
	require.Equal(t, source, e.CacheBytes())

	requireResult(t, e, scripts[0], 0)
	e.Flush()
	requireResult(t, e, scripts[0], 0) // a caller may have found it before the flush
	require.Zero(t, e.CacheBytes())
}

func TestOnlyLibrariesInUseKeepTheirCode(t *testing.T) {
	const limit = 50 << 10
	e := lua.New(lua.Options{CacheLimit: func() int64 { return limit }})
	branches := strings.Repeat("if args[1] then return 0 end\n", 30)
	counter := loadLibrary(t, e, "counter", "local n = 0", "n = n + 1 return n")
	var functions []*lua.Function
	for i := range 50 {
		functions = append(functions, loadLibrary(t, e, fmt.Sprint("f", i), "", fmt.Sprint(branches, "return ", i)))
	}
	size := func() int64 { return e.Numbers().FunctionBytes }
	source := size()
	require.Less(t, source, int64(2*len(functions)*len(branches)))
	for round := range 2 {
		for i, f := range functions {
			require.Equal(t, fmt.Sprintf(":%d\r\n", i), callFunction(e, f))
			require.LessOrEqual(t, size(), source+limit)
		}
		e.Flush()
		e.DropIdleCode()
		require.Greater(t, size(), source, "libraries that have just run keep their code")
		e.DropIdleCode()
		require.Equal(t, source, size())
		require.Zero(t, e.Numbers().ScriptBytes)
		require.Equal(t, fmt.Sprintf(":%d\r\n", round+1), callFunction(e, counter), "state outlives the sweep")
	}
}

func TestEvalScriptsAreEvictedBySize(t *testing.T) {
	const limit = 50 << 10
	e := lua.New(lua.Options{CacheLimit: func() int64 { return limit }})
	pinned := numberedScript(t, e, 0, false)
	numberedScript(t, e, 0, true)
	for i := 1; i < 200; i++ {
		requireResult(t, e, numberedScript(t, e, i, false), i)
		require.LessOrEqual(t, e.CacheBytes(), 2*limit+e.LoadedBytes())
	}
	require.Positive(t, e.Numbers().EvictedScripts)
	require.Same(t, pinned, e.Find([]byte(pinned.SHA)))
}
