package memlimit

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestRead(t *testing.T) {
	const groups, mounts = "proc/self/cgroup", "proc/self/mountinfo"
	const v2 = "30 25 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n"
	type files map[string]string
	for name, c := range map[string]struct {
		files files
		want  Limits
	}{
		"no proc":   {nil, Limits{Unlimited, Unlimited}},
		"host only": {files{"proc/meminfo": "MemTotal: 9 kB\nMemAvailable:   2 kB\n"}, Limits{Unlimited, 2048}},
		"v2 container with page cache": {files{groups: "0::/\n", mounts: v2,
			"cg/memory.max": "1000\n", "cg/memory.current": "900\n", "cg/memory.stat": "anon 1\ninactive_file 500\n",
		}, Limits{1000, 600}},
		"v2 service in a limited slice": {files{groups: "0::/a/b/c:d\n", mounts: v2,
			"cg/a/b/c:d/memory.max": "500\n", "cg/a/b/memory.max": "max\n", "cg/a/memory.max": "800\n", "cg/a/memory.current": "700\n",
		}, Limits{500, 100}},
		"outside the cgroup namespace": {files{groups: "0::/../x\n", mounts: v2, "cg/memory.max": "5"}, Limits{Unlimited, Unlimited}},
		"v1 container on a hybrid host": {files{groups: "4:cpu,memory:/docker/x\n0::/\n",
			mounts:                      v2 + `31 25 0:27 /docker/x /v\0401 rw - cgroup cgroup rw,cpu,memory`,
			"v 1/memory.limit_in_bytes": "1000\n", "v 1/memory.usage_in_bytes": "1200\n",
		}, Limits{1000, 0}},
		"v1 without a limit": {files{groups: "4:memory:/\n", mounts: "31 25 0:27 / /m rw - cgroup cgroup rw,memory",
			"m/memory.limit_in_bytes": "9223372036854771712\n",
		}, Limits{Unlimited, Unlimited}},
		"v1 container in a limited task": {files{groups: "4:memory:/ecs/task/c\n", mounts: "31 25 0:27 /ecs/task/c /m ro - cgroup cgroup rw,memory",
			"m/memory.limit_in_bytes": "9223372036854771712\n", "m/memory.usage_in_bytes": "300\n", "m/memory.stat": "hierarchical_memory_limit 1000\n",
		}, Limits{1000, 700}},
		"malformed": {files{groups: "0:\n::\n", mounts: "a - b\n - \n" + v2, "cg/memory.max": ""}, Limits{Unlimited, Unlimited}},
	} {
		root := fstest.MapFS{}
		for name, text := range c.files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		require.Equal(t, c.want, Read(root), name)
	}
}

func TestMemoryHighOnlyWarns(t *testing.T) {
	const mb = 1 << 20
	root := fstest.MapFS{
		"proc/self/cgroup":    {Data: []byte("0::/a/b\n")},
		"proc/self/mountinfo": {Data: []byte("30 25 0:26 / /cg rw - cgroup2 cgroup2 rw\n")},
		"cg/a/b/memory.high":  {Data: []byte("max\n")},
		"cg/a/memory.high":    {Data: []byte("209715200\n")},
	}
	high := Throttle(root)
	require.Equal(t, Limits{Unlimited, Unlimited}, Read(root))
	require.Contains(t, ThrottleWarning(0, Unlimited, high), "above 200 MB")
	require.Contains(t, ThrottleWarning(190*mb, 400*mb, high), "above 200 MB")
	require.Empty(t, ThrottleWarning(100*mb, Unlimited, high))
	require.Empty(t, ThrottleWarning(0, 100*mb, high))
	require.Empty(t, ThrottleWarning(0, Unlimited, Throttle(fstest.MapFS{})))
}

func TestGCPercent(t *testing.T) {
	const mb = 1 << 20
	require.Equal(t, 100, gcPercent(Usage{Budget: Unlimited, Dataset: 1000 * mb}, 500*mb, false))
	require.Equal(t, 100, gcPercent(Usage{Budget: 1000 * mb, Dataset: 1000 * mb}, 20*mb, false))
	require.Equal(t, 8, gcPercent(Usage{Budget: 1000 * mb, Dataset: 1000 * mb}, 500*mb, false))
	require.Equal(t, 33, gcPercent(Usage{Budget: 1000 * mb, Dataset: 1000 * mb, Headers: 500 * mb}, 500*mb, false))
	require.Equal(t, 50, gcPercent(Usage{Budget: mb}, 500*mb, false), "a large script under a small maxmemory")

	u := Usage{Budget: 1000 * mb, Dataset: 1000 * mb, Headers: 400 * mb, Arena: 400 * mb}
	require.False(t, u.tight(650*mb))
	require.Equal(t, 10, gcPercent(u, 400*mb, u.tight(700*mb)), "holes have taken the reserve")
}

func TestRuntimeLimitLeavesTheArenaItsShareOfTheBound(t *testing.T) {
	const mb = 1 << 20
	full := Usage{Budget: 2000 * mb, Dataset: 1950 * mb, Arena: 2040 * mb, Dirty: 10 * mb}
	require.EqualValues(t, 230*mb, full.runtimeLimit(130*mb))
	require.EqualValues(t, 300*mb, full.runtimeLimit(240*mb), "the collector must not run continuously")
	require.EqualValues(t, Unlimited, full.runtimeLimit(500*mb), "a large script")
	require.Greater(t, Usage{Budget: 2000 * mb}.runtimeLimit(130*mb), int64(2000*mb), "an empty node")
	require.EqualValues(t, Unlimited, Usage{Budget: Unlimited}.runtimeLimit(mb))
}

func TestCollectionIsForcedAfterDeletesAndBursts(t *testing.T) {
	const mb = 1 << 20
	full := Usage{Dataset: 400 * mb, Arena: 200 * mb}
	var p Pacer
	for step := range int64(50) {
		require.False(t, p.observe(full, 200*mb, step*mb), "steady traffic")
	}
	require.False(t, p.observe(Usage{Dataset: 200 * mb}, 200*mb, 50*mb), "only arena data was deleted")
	require.True(t, p.observe(Usage{}, 200*mb, 51*mb), "data on the Go heap was deleted")
	for step := 1; step <= quietSteps; step++ {
		require.Equal(t, step == quietSteps, p.observe(full, 200*mb, 51*mb))
	}
}

func TestOverrun(t *testing.T) {
	const mb = 1 << 20
	for name, c := range map[string]struct {
		peaks                      Peaks
		dataset, headers, overhead int64
		want                       bool
	}{
		"full and steady":               {Peaks{400 * mb, 100 * mb}, 900, 400, 100, false},
		"above the budget and steady":   {Peaks{400 * mb, 100 * mb}, 2000, 400, 100, false},
		"clients left":                  {Peaks{0, 300 * mb}, 700, 0, 10, false},
		"data replaced the clients":     {Peaks{0, 300 * mb}, 750, 0, 10, true},
		"data replaced a few headers":   {Peaks{400 * mb, 0}, 1000, 350, 0, false},
		"data replaced half of headers": {Peaks{400 * mb, 0}, 1000, 200, 0, true},
	} {
		u := Usage{Budget: 1000 * mb, Dataset: c.dataset * mb, Headers: c.headers * mb, Overhead: c.overhead * mb}
		require.Equal(t, c.want, c.peaks.Overrun(u), name)
		u.Budget = Unlimited
		require.False(t, c.peaks.Overrun(u), name)
	}
}
