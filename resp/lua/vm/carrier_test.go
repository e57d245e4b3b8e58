package vm_test

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/lua/vm"
)

// generators nests, finishes, fails and abandons coroutines, so that their carriers are reused in every state.
const generators = `
local function range(n) return coroutine.wrap(function() for i = 1, n do coroutine.yield(i, -i) end end) end
local function deep(n) if n == 0 then return coroutine.yield(0) end return 1 + deep(n - 1) end
local sum = 0
for round = 1, 30 do
  local outer = coroutine.wrap(function() for i, j in range(round) do coroutine.yield(2 * i + j) end end)
  for i in outer do sum = sum + i end
  range(5)()
  assert(not coroutine.resume(coroutine.create(function() error('x') end)))
  local co = coroutine.wrap(deep)
  co(round)
  assert(co(1) == round + 1)
end
return sum`

func TestCarriersAreReusedAndEndWithTheirVM(t *testing.T) {
	m := vm.New(0)
	before := runtime.NumGoroutine()
	for range 3 {
		require.Equal(t, "4960", run(t, m, generators))
		m.CloseCoroutines()
		m.Clean()
	}
	p, err := vm.Compile("for i = 1, 10 do coroutine.wrap(function() coroutine.yield(i) end)() coroutine.resume(coroutine.create(function() end)) end", "@chunk")
	require.NoError(t, err)
	allocs := testing.AllocsPerRun(10, func() {
		_, _ = m.Call(m.Load(p))
		m.CloseCoroutines()
	})
	require.Less(t, allocs, 20*8.0, "for 20 coroutines")

	for deadline := time.Now().Add(time.Minute); runtime.NumGoroutine() > before; runtime.GC() {
		require.True(t, time.Now().Before(deadline), "goroutines outlive their VM")
	}
}
