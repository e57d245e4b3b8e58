package lua_test

import (
	"bytes"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/resp/lua/vm"
)

const testLimit = 2 << 20

func limitedEngine(limit int64) *lua.Engine {
	return lua.New(lua.Options{MemoryLimit: func() int64 { return limit }})
}

// evalRaw returns a script's reply, or its compile error, in RESP.
func evalRaw(e *lua.Engine, h lua.Host, src string, args ...[]byte) string {
	var out resp.Writer
	if s, err := e.Compile([]byte(src), false); err != "" {
		out.Error(err)
	} else {
		e.Eval(s, nil, args, h, &out)
	}
	return string(out.Bytes())
}

// Each script holds far more than testLimit in a different place, and ends normally if that place is not counted.
var overLimit = map[string]string{
	"unreachable coroutines": `for i = 1, 200 do coroutine.wrap(function() local s = big() coroutine.yield() end)() end`,
	"unstarted coroutines":   `for i = 1, 200 do local s = big() t[i] = coroutine.create(function() return s end) end`,
	"wrapped coroutines":     `for i = 1, 200 do local s = big() t[i] = coroutine.wrap(function() return s end) end`,
	"coroutine stacks":       `for i = 1, 50 do coroutine.wrap(function() ('a'):rep(4000):find(('a?'):rep(4000)) coroutine.yield() end)() end`,
	"gmatch subjects":        `for i = 1, 200 do t[i] = big():gmatch('x') end`,
	"compiled code":          `for i = 1, 200 do t[i] = loadstring(('a=1 '):rep(1000)) end`,
	"one large chunk":        `loadstring(('a=1 '):rep(1e5))`,
	"error messages":         `local s = big() for i = 1, 200 do t[i] = select(2, pcall(function() error(s) end)) end`,
	"collectgarbage":         `for i = 1, 200 do t[i] = big() collectgarbage() end`,
	"deleted keys":           `for i = 1, 200 do t[i] = {} t[i][big()] = nil end`,
	"left operands":          `local function f(n) return n == 0 or big() == f(n-1) end f(200)`,
	"indexed objects":        `local function f(n) return n == 0 or ({big()})[f(n-1)] end f(200)`,
	"assignment keys":        `local function f(n) local u = {} u[big()] = n == 0 or f(n-1) end f(200)`,
	"constructor keys":       `local function f(n) return n == 0 or #{[big()] = f(n-1)} end f(200)`,
	"callees":                `local function g(s) return function() return #s end end local function f(n) return n == 0 or g(big())(f(n-1)) end f(200)`,
	"gsub buffers":           `local s = big() local function f(n) (('ab')):gsub('.', function(c) return c == 'a' and s or n > 0 and f(n-1) end) end f(90)`,
	"gsub captures":          `big():gsub('.+', ('%0'):rep(1e5))`,
	"load reader":            `local s = big() load(function() return s end)`,
	"format":                 `string.format(('%s'):rep(7000), unpack(copies(7000)))`,
	"struct.pack":            `struct.pack(('s'):rep(7000), unpack(copies(7000)))`,
	"cjson.encode":           `cjson.encode(copies(7000))`,
	"cjson.decode":           `cjson.decode('[' .. ('[[[[[[[[]]]]]]]],'):rep(2e4) .. '1]')`,
	"cmsgpack.unpack":        `cmsgpack.unpack(('\145\145\145\145\145\145\145\145\145\144'):rep(7000))`,
	"command arguments":      `redis.pcall(unpack(copies(200)))`,
	"log arguments":          `redis.log(0, unpack(copies(200)))`,
	"repeated reply":         `return copies(200)`,
	"cyclic reply":           `t[1], t[2] = t, t return t`,
	"cyclic map reply":       `t.map = {t, t} return t`,
}

const helpers = `local t = {}
local function big() return ('x'):rep(1e5) end
local function copies(n) local s, u = big(), {} for i = 1, n do u[i] = s end return u end
`

func TestEverythingCountsTowardTheLimit(t *testing.T) {
	e := limitedEngine(testLimit)
	for name, src := range overLimit {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			got := evalRaw(e, &alone{}, helpers+src)
			runtime.ReadMemStats(&after)
			require.Contains(t, got[:min(len(got), 200)], vm.ErrMemory)
			require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(10*testLimit))
			require.Equal(t, ":100000\r\n", evalRaw(e, &alone{}, helpers+"return #big()"))
		})
	}
}

// heapProbe records the live heap when the script calls a command.
type heapProbe struct {
	alone
	live []int64
}

func (h *heapProbe) Call([][]byte, int) []byte {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	h.live = append(h.live, int64(m.HeapAlloc))
	return []byte(":1\r\n")
}

func TestGarbageIsNeitherCountedNorKept(t *testing.T) {
	for _, src := range []string{
		`local function f(n) if n > 0 then f(n-1) end return big(), 1 end f(200)`,
		`local function f(n) big() if n > 0 then f(n-1) else redis.call('probe') end end f(200)`,
		`for i = 1, 200 do t[i] = coroutine.create(big) coroutine.resume(t[i]) end`,
		`for i = 1, 200 do t[i] = loadstring('return [[a]] --' .. big())() end`,
		`for i = 1, 200 do t[i] = cjson.new() t[i].encode(('x'):rep(5e4)) end`,
	} {
		h := &heapProbe{}
		require.Equal(t, ":1\r\n", evalRaw(limitedEngine(testLimit), h, helpers+"redis.call('probe') "+src+" return (redis.call('probe'))"), src)
		require.Less(t, h.live[1]-h.live[0], int64(2*testLimit), src)
	}
}

func TestDeepCodeEndsInAnError(t *testing.T) {
	e, rep := limitedEngine(0), strings.Repeat
	for _, body := range []string{
		"return f(x)" + rep("+x", 300),
		"return f(x)" + rep(".a", 300),
		"if f(x)" + rep(" and x", 300) + " then end",
		rep("f(", 150) + rep(")", 150),
		rep("for _ in pairs{1} do ", 60) + "f(x)" + rep(" end", 60),
	} {
		require.Contains(t, evalRaw(e, &alone{}, "local function f(x) "+body+" end return f(1)"), "stack overflow", body)
	}
	require.Contains(t, evalRaw(e, &alone{}, "return 1"+rep("+1", 110000)), "too complex")
	require.Equal(t, ":5001\r\n", evalRaw(e, &alone{}, "return 1"+rep("+1", 5000)))
	require.Equal(t, ":19000\r\n", evalRaw(e, &alone{}, "local function f(n) return n == 0 and 0 or 1 + f(n-1) end return f(19000)"))
}

func TestInputAboveTheLimit(t *testing.T) {
	e, huge := limitedEngine(testLimit), make([]byte, 2*testLimit)
	require.Contains(t, evalRaw(e, &alone{}, "return 1", huge), vm.ErrMemory)
	require.Contains(t, evalRaw(e, &alone{}, strings.Repeat("a=1 ", 1e5)), vm.ErrMemory)
	for range 3 {
		require.Equal(t, ":1\r\n", evalRaw(e, &alone{}, "return 1", huge[:testLimit*3/4]))
	}

	_, err := e.Load([]byte("#!lua name=l\nlocal t = {} redis.register_function('f', function() t[#t+1] = ('x'):rep(1e5) end)"), false)
	require.Empty(t, err)
	f := e.Libraries().Function([]byte("f"))
	require.Contains(t, e.Call(f, nil, [][]byte{huge}, &alone{}, &resp.Writer{}).Err, vm.ErrMemory)
	for range 100 {
		e.Call(f, nil, nil, &alone{}, &resp.Writer{})
		require.LessOrEqual(t, e.Numbers().FunctionVMBytes, int64(testLimit))
	}
}

// impatient stops a script after a fixed amount of work.
type impatient struct {
	alone
	checks int
}

func (h *impatient) Interrupt() string {
	h.checks++
	if h.checks > 20 {
		return "out of time"
	}
	return ""
}

func TestLongBuiltinsCanBeInterrupted(t *testing.T) {
	require.Contains(t, evalRaw(limitedEngine(testLimit), &impatient{}, "table.insert({}, -1e18, 1)"), "out of time")
}

func addScriptSeeds(f *testing.F) {
	for _, src := range overLimit {
		f.Add(src)
	}
	f.Add(`local a, b = ... repeat a = -#"\65\n" ^ 2 % 0x10 until not b --[==[ ]==] return {a; [1] = [[x]], ok = 'y'}`)
	f.Add(`local m = setmetatable({}, {__index = function(_, k) return k:upper() end, __call = select}) return ('abc'):gsub('%a', m)`)
	f.Add(`t = {3, 1, 2} table.sort(t, function(a, b) return a > b end) return xpcall(table.remove, tostring), math.random(1, 9), bit.tohex(1, -8)`)
	f.Add(`for k, v in ('a=(b)'):gmatch('%f[%w](%w)=(%b())') do t[k] = ('%5.2q %d'):format(v, 1) end return cmsgpack.pack(t)`)
}

func FuzzCompile(f *testing.F) {
	addScriptSeeds(f)
	f.Fuzz(func(t *testing.T, src string) {
		for _, debug := range []bool{false, true} {
			if p, err := vm.CompileWith(src, "@fuzz", vm.CompileOptions{MemoryLimit: testLimit, Debug: debug}); err == nil {
				require.LessOrEqual(t, p.Bytes(), testLimit)
			}
		}
	})
}

// Any script ends in a bounded reply under memory and time limits, and leaves the machine usable.
func FuzzRun(f *testing.F) {
	addScriptSeeds(f)
	f.Fuzz(func(t *testing.T, src string) {
		const limit = 512 << 10
		e := limitedEngine(limit)
		reply := []byte(evalRaw(e, &impatient{}, helpers+src))
		require.True(t, bytes.HasSuffix(reply, []byte("\r\n")))
		require.Less(t, len(reply), 2*limit)
		require.Equal(t, ":3\r\n", evalRaw(e, &alone{}, "return 1 + 2"))
	})
}
