package memlimit

import (
	"maps"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestGuard(t *testing.T) {
	const kb, mb = 1 << 10, 1 << 20
	for name, c := range map[string]struct {
		limit, steps                    int64
		input, counted, hidden, garbage int64 // per step
		fits                            bool
	}{
		"fits closely":             {1020 * mb, 1000 * kb, kb, kb, 0, 0, true},
		"too large":                {1000 * mb, 1000 * kb, kb, kb, 0, 0, false},
		"no limit":                 {Unlimited, 1000, mb, mb, 0, 0, true},
		"short commands":           {500 * mb, 1000, 30, mb, 0, 0, false},
		"one growing collection":   {500 * mb, 1000, 256 * kb, 0, 5 * mb, 0, false},
		"one long string":          {500 * mb, 1, 510 * mb, 510 * mb, 0, 0, false},
		"fits without its garbage": {500 * mb, 400, mb, mb, 0, mb, true},
		"verifying on a full node": {8 * mb, 1000, 256 * kb, 0, 0, 100 * kb, true},
	} {
		var used, hidden, garbage, reads int64
		g := Guard{
			Headroom: func() (int64, string) { reads++; return c.limit - used - hidden - garbage, "the machine" },
			Used:     func() int64 { return used },
			Reclaim:  func() { garbage = 0 },
		}
		left := c.steps
		for ; left > 0 && g.Reserve(c.input) == nil; left-- {
			used, hidden, garbage = used+c.counted, hidden+c.hidden, garbage+c.garbage
		}
		require.Less(t, used+hidden+garbage, c.limit, name)
		require.Equal(t, c.fits, left == 0, name)
		require.Less(t, reads, int64(1100), name)
	}
}

func TestHeadroom(t *testing.T) {
	type files map[string]string
	const meminfo, swapping = "proc/meminfo", "MemAvailable: 8 kB\nSwapFree: 1 kB\n"
	v1 := files{"proc/self/cgroup": "4:memory:/\n", "proc/self/mountinfo": "31 25 0:27 / /cg rw - cgroup cgroup rw,memory",
		"cg/memory.limit_in_bytes": "1000", "cg/memory.stat": "total_rss_huge 7\ntotal_rss 200\ntotal_shmem 100\ntotal_active_file 700"}
	task := files{"proc/self/cgroup": "4:memory:/ecs/task/c\n", "proc/self/mountinfo": "31 25 0:27 /ecs/task/c /cg ro - cgroup cgroup rw,memory",
		"cg/memory.limit_in_bytes": "9223372036854771712\n", "cg/memory.memsw.limit_in_bytes": "9223372036854771712\n",
		"cg/memory.stat": "hierarchical_memory_limit 1000\nhierarchical_memsw_limit 1050\ntotal_rss 200\n"}
	v2 := files{"proc/self/cgroup": "0::/a\n", "proc/self/mountinfo": "30 25 0:26 / /cg rw - cgroup2 cgroup2 rw",
		"cg/a/memory.max": "max", "cg/memory.max": "1000", "cg/memory.stat": "anon_thp 7\nanon 200\nshmem 100\nactive_file 700"}
	for name, c := range map[string]struct {
		cgroup, more files
		want         int64
	}{
		"no proc":                    {nil, files{}, Unlimited},
		"machine":                    {nil, files{meminfo: swapping}, 9 << 10},
		"ZFS":                        {nil, files{meminfo: swapping, "proc/spl/kstat/zfs/arcstats": "c_max   4    9\nsize    4    1024\n"}, 10 << 10},
		"full machine":               {v2, files{meminfo: "MemAvailable: 0 kB"}, 0},
		"v1":                         {v1, files{}, 700},
		"v1 with limited swap":       {v1, files{meminfo: swapping, "cg/memory.memsw.limit_in_bytes": "1050"}, 750},
		"v1 with swappiness 0":       {v1, files{meminfo: swapping, "cg/memory.swappiness": "0\n", "proc/sys/vm/swappiness": "60\n"}, 700},
		"v1 with its own swappiness": {v1, files{meminfo: swapping, "cg/memory.swappiness": "60\n", "proc/sys/vm/swappiness": "0\n"}, 1724},
		"v2 with swappiness 0":       {v2, files{meminfo: swapping, "proc/sys/vm/swappiness": "0\n"}, 700},
		"machine with swappiness 0":  {nil, files{meminfo: swapping, "proc/sys/vm/swappiness": "0\n"}, 9 << 10},
		"v1 in a limited task":       {task, files{meminfo: swapping}, 850},
		"v2 above memory.high":       {v2, files{"cg/a/memory.high": "10\n"}, 700},
		"v2":                         {v2, files{}, 700},
		"v2 with swap":               {v2, files{meminfo: swapping}, 1724},
		"v2 that may not swap":       {v2, files{meminfo: swapping, "cg/a/memory.swap.max": "0"}, 700},
	} {
		root := fstest.MapFS{}
		maps.Copy(c.more, c.cgroup)
		for name, text := range c.more {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		got, _ := Headroom(root)
		require.Equal(t, c.want, got, name)
	}
}
