package lua_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// The expected results are those of Redis 8.8.
func TestResultsOfRedis8(t *testing.T) {
	const marking = "local j = cjson.new() j.decode_array_with_array_mt(true) "
	for src, want := range map[string]string{
		marking + `return cjson.encode(j.decode('[[],{},[1]]'))`:                        "[[],{},[1]]",
		marking + `local t = j.decode('[1]') t.a, t[500] = 2, 3 return j.encode(t)`:     "[1]",
		marking + `return select(2, pcall(rawset, getmetatable(j.decode('[]')), 1, 1))`: "Attempt to modify a readonly table",
		marking + `return cjson.encode(cjson.decode('[]'))`:                             "{}",

		`return cjson.encode(setmetatable({}, setmetatable({}, {__index = {__is_cjson_array = 1}})))`: "[]",
		`return cjson.encode(setmetatable({}, {__is_cjson_array = false}))`:                           "{}",

		`return math.floor(math.log10(1e15)) .. tostring(math.log10(0.1) == -1)`:  "15true",
		`return tostring(10 ^ 300 == 1e300 and math.pow(10, -5) == 1e-5)`:         "true",
		`return [[grid = [[1, 2] ] ]] --[[ [[ ]]`:                                 "grid = [[1, 2] ] ",
		`table.sort(cjson) table.remove(cjson) table.remove(_G, 1) return 'same'`: "same",
		`return select(2, pcall(table.insert, cjson))`:                            "wrong number of arguments to 'insert'",
		`return select(2, pcall(table.insert, cjson, 1))`:                         "Attempt to modify a readonly table",
	} {
		assert.Equal(t, want, eval(t, src), src)
	}
}
