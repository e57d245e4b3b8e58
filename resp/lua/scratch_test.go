package lua_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/lua"
)

// Consecutive runs reuse memory, which is safe only while no run can store a value for the next one.
func TestScriptsCannotModifyAnythingShared(t *testing.T) {
	const script = `
		local seen, tables = {[KEYS] = true, [ARGV] = true}, 0
		local function visit(t, path)
			if type(t) ~= 'table' or seen[t] then return end
			seen[t], tables = true, tables + 1
			for how, write in pairs{
				assign = function() t.x = 1 end, index = function() t[1] = 1 end, rawset = function() rawset(t, 'x', 1) end,
				insert = function() table.insert(t, 1) end, setmetatable = function() setmetatable(t, {}) end,
			} do
				if pcall(write) then error(how .. ' modified ' .. path) end
			end
			for k, v in pairs(t) do visit(v, path .. '.' .. k) end
			visit(getmetatable(t), path .. ' metatable')
		end
		visit(_G, '_G')
		visit(getmetatable(''), 'string metatable')
		for _, name in ipairs{'setfenv', 'getfenv', 'debug', 'newproxy'} do
			if rawget(_G, name) then error(name .. ' exists') end
		end
		return tables > 10`
	require.Equal(t, ":1\r\n", evalRaw(lua.New(lua.Options{}), &alone{}, script))
}

func TestRunsThatOutgrowTheReusedMemory(t *testing.T) {
	e := lua.New(lua.Options{})
	for _, n := range []int{3, 127, 129, 190, 3} {
		var src strings.Builder
		src.WriteString("local word = ARGV[1] local function f0() return word end\n")
		for i := 1; i <= n; i++ {
			var earlier []string
			for k := max(i-5, 0); k < i; k++ {
				earlier = append(earlier, fmt.Sprint("f", k))
			}
			fmt.Fprintf(&src, "local function f%d() local all = {%s} return all[#all]() .. 'x' end\n", i, strings.Join(earlier, ","))
		}
		fmt.Fprintf(&src, "local kept = {} for i = 1, 5 do kept[i] = f%d() collectgarbage() end return table.concat(kept)", n)
		want := strings.Repeat(fmt.Sprint(n)+strings.Repeat("x", n), 5)
		require.Equal(t, fmt.Sprintf("$%d\r\n%s\r\n", len(want), want), evalRaw(e, &alone{}, src.String(), fmt.Append(nil, n)))
	}
}

func TestLoggedTextOutlivesItsRun(t *testing.T) {
	var lines []string
	e := lua.New(lua.Options{Log: func(_ int, text string) { lines = append(lines, text) }})
	for _, word := range []string{"first", "other"} {
		evalRaw(e, &alone{}, "redis.log(redis.LOG_WARNING, ARGV[1])", []byte(word))
	}
	require.Equal(t, []string{"first", "other"}, lines)
}

func TestLongArgumentListsAreAllocatedTogether(t *testing.T) {
	e := lua.New(lua.Options{})
	args := slices.Repeat([][]byte{[]byte("word")}, 2000)
	allocations := testing.AllocsPerRun(10, func() { require.Equal(t, ":2000\r\n", evalRaw(e, &alone{}, "return #ARGV", args...)) })
	require.Less(t, allocations, 200.0)
}
