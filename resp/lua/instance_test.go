package lua_test

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/lua"
)

func loadLibrary(t *testing.T, e *lua.Engine, name, locals, body string) *lua.Function {
	_, err := e.Load([]byte("#!lua name="+name+"\n"+locals+"\nredis.register_function('"+name+"', function(keys, args) "+body+" end)"), true)
	require.Empty(t, err)
	return e.Libraries().Function([]byte(name))
}

func callFunction(e *lua.Engine, f *lua.Function) string {
	out := resp.NewWriter(nil, resp.RESP2)
	e.Call(f, nil, nil, &alone{}, out)
	return string(out.Bytes())
}

// The second call of each stateful library in this table returns another result than the first.
func TestWhichLibrariesAreStateful(t *testing.T) {
	const bump = "t.n = t.n + 1 return t.n"
	for _, c := range []struct {
		stateful     bool
		locals, body string
	}{
		{true, "local n = 0", "n = n + 1 return n"},
		{true, "local n = 0", "local function f() n = n + 1 end f() return n"},
		{true, "local function counter() local n = 0 return function() n = n + 1 return n end end local m = {next = counter()}", "return m.next()"},
		{true, "local t = {n = 0}", bump},
		{true, "local s = {n = 0}", "local t = s " + bump},
		{true, "local s = {n = 0}", "local t = {} t = s " + bump},
		{true, "local s = {n = 0}", "local t = {} local function f() t = s end f() " + bump},
		{true, "local s = {n = 0}", "local u, t = (function() return 1, s end)() " + bump},
		{true, "local s = {n = 0}", "local t, u = {}, {} for i = 1, 2 do t.n = (t.n or 0) + 1 t = s end return s.n"},
		{true, "local s = {a = {b = {n = 0}}}", "local t = s.a.b " + bump},
		{true, "local s = {{n = 0}}", "for _, t in ipairs(s) do " + bump + " end"},
		{true, "local s = {[{n = 0}] = 1}", "for t in pairs(s) do " + bump + " end"},
		{true, "local s = {n = 0} local function f(t) " + bump + " end", "return f(s)"},
		{true, "local s = {n = 0} function s.f(t) " + bump + " end", "return s:f()"},
		{true, "local s = {}", "table.insert(s, 1) return #s"},
		{true, "local s = {}", "local add = table.insert add(s, 1) return #s"},
		{true, "local s = {}", "table['ins' .. 'ert'](s, 1) return #s"},
		{true, "local s = {}", "_G.table.insert(s, 1) return #s"},
		{true, "local s = {}", "rawset(s, #s + 1, 1) return #s"},
		{true, "local s = {}", "local t = {} setmetatable(t, {__newindex = s}) t[#s + 1] = 1 return #s"},
		{true, "local s = {}", "loadstring('table.insert(..., 1)')(s) return #s"},
		{true, "local word = ('a b'):gmatch('%a')", "return word()"},

		{false, "", "local t = cjson.decode('{\"n\": 1}') " + bump},
		{false, "local limit = 5 limit = limit * 2", "return limit"},
		{false, "", "local n = 0 local function f() n = n + 1 end f() return n"},
		{false, "local c = {} for i = 1, 3 do c[i] = i end", "local t = cjson.decode('{}') t.n = c[2] + #c return t.n"},
		{false, "local c = {a = {n = 1}}", "local t = cjson.decode('{}') t.n = c.a.n return t.n"},
		{false, "local c = {1, 2}", "for _, v in ipairs(c) do args[v] = v end return args"},
		{false, "local c = {{1}, {2}}", "local out = {} for _, v in ipairs(c) do table.insert(out, v) out[1] = v end return out"},
		{false, "local c = {'a', 'b'}", "return table.concat(c)"},
		{false, "local m = {} function m.f(t) " + bump + " end", "return m.f({n = 1})"},
	} {
		e := lua.New(lua.Options{})
		f := loadLibrary(t, e, "lib", c.locals, c.body)
		first := callFunction(e, f)
		require.NotEqual(t, byte('-'), first[0], "%v: %s", c, first)
		require.Equal(t, c.stateful, first != callFunction(e, f), "%v", c)
		require.Equal(t, c.stateful, f.Library.Stateful(), "%v", c)
	}
}

func TestLibraryStateIsSharedAndSurvivesOtherLoads(t *testing.T) {
	e := lua.New(lua.Options{})
	f := loadLibrary(t, e, "tickets", "local n = 0", "for i = 1, 300 do end n = n + 1 return n")
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for range 2000 {
				callFunction(e, f)
			}
		})
	}
	callers.Wait()
	loadLibrary(t, e, "other", "", "return 1")
	require.Equal(t, ":8001\r\n", callFunction(e, f))
	require.Positive(t, e.Numbers().FunctionVMBytes)
}
