package vm_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/lua/vm"
)

const rateLimiter = `
local key, limit, window = KEYS[1], tonumber(ARGV[1]), tonumber(ARGV[2])
local function milliseconds()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end
local now = milliseconds()
redis.call('ZREMRANGEBYSCORE', key, 0, now - window)
local used = redis.call('ZCARD', key)
if used >= limit then
  local oldest = redis.call('ZRANGE', key, 0, 0, 'WITHSCORES')
  return {0, tonumber(oldest[2]) + window - now}
end
for i = 3, #ARGV do
  redis.call('ZADD', key, now, now .. ':' .. ARGV[i])
end
redis.call('PEXPIRE', key, window)
return cjson.encode({allowed = true, remaining = limit - used - 1})
`

func liveHeap() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestCompiledCodeIsSmallAndCounted(t *testing.T) {
	for _, c := range []struct {
		src       string
		perSource float64 // the most bytes of code per byte of source
	}{
		{strings.Repeat("if redis.call('get', KEYS[1]) == 'a' then return 1 end\n", 20), 4},
		{rateLimiter, 8},
	} {
		protos := make([]*vm.Proto, 200)
		before := liveHeap()
		for i := range protos {
			var err error
			protos[i], err = vm.Compile(c.src, "@chunk")
			require.NoError(t, err)
		}
		size := float64(liveHeap()-before) / float64(len(protos))
		t.Logf("%d bytes of source: %.0f of code, counted as %d", len(c.src), size, protos[0].Bytes())
		require.Less(t, size, c.perSource*float64(len(c.src)))
		require.InEpsilon(t, size, protos[0].Bytes(), 0.3)
	}
}
