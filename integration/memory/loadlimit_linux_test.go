//go:build memory

package memory_test

import (
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
)

// limitedProgram returns a script that runs the server in a new child of the test's memory cgroup, without swap.
func limitedProgram(t *testing.T, bytes int) string {
	own, err := os.ReadFile("/proc/self/cgroup")
	require.NoError(t, err)
	mount, limit, swap, swapBytes := "/sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", bytes
	group := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own)
	if group == nil {
		mount, limit, swap, swapBytes = "/sys/fs/cgroup", "memory.max", "memory.swap.max", 0
		group = regexp.MustCompile(`0::(.*)`).FindSubmatch(own)
		if group == nil {
			t.Skip("there is no memory cgroup")
		}
	}
	dir, err := os.MkdirTemp(mount+string(group[1]), "sextant-test-")
	if err == nil {
		t.Cleanup(func() { proc.Await(t, "the cgroup is removed", func() bool { return os.Remove(dir) == nil }) })
		err = os.WriteFile(filepath.Join(dir, limit), fmt.Append(nil, bytes), 0)
	}
	if err != nil {
		t.Skipf("cannot create a memory cgroup: %v", err)
	}
	_ = os.WriteFile(filepath.Join(dir, swap), fmt.Append(nil, swapBytes), 0) // absent without swap accounting
	script := filepath.Join(t.TempDir(), "limited")
	require.NoError(t, os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\necho $$ >%q/cgroup.procs && exec %q \"$@\"\n", dir, proc.Binary()), 0o700))
	return script
}

func fileChecksums(t *testing.T, dir string) map[string]uint32 {
	sums := map[string]uint32{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		sums[path] = crc32.ChecksumIEEE(content)
		return err
	}))
	return sums
}

func TestLoadsUnderACgroupLimit(t *testing.T) {
	if !soak.Enabled() {
		t.Skip("set SEXTANT_SOAK")
	}
	const refusal = "the data does not fit in memory: the cgroup of 300 MB"
	limited := limitedProgram(t, 300<<20)
	source := proc.NewNode(t, "--save", "", "--value-compression", "yes", "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0",
		"--repl-diskless-sync-delay", "0").Start()
	writePages(source)
	keys := source.Must("DBSIZE")

	replica := proc.NewNodeOf(t, limited, "--save", "").Start()
	replica.Must("SET", "old", "data")
	replica.Must("SAVE")
	old := replica.ReadFile("dump.rdb")
	replica.Must("REPLICAOF", source.Host, source.Port)
	replica.AwaitOutput("synchronization DB: " + refusal)
	require.True(t, old == replica.ReadFile("dump.rdb"), "the replica keeps its file")
	replica.Must("CONFIG", "SET", "value-compression", "yes")
	replica.AwaitReply(keys, "DBSIZE")
	replica.Kill()

	source.Shutdown("SAVE")
	for _, appendOnly := range []string{"yes", "no"} {
		before := fileChecksums(t, source.Dir)
		n := proc.NewNodeOf(t, limited, "--appendonly", appendOnly).In(source.Dir).Launch()
		require.Equal(t, 1, n.ExitCode())
		n.AwaitOutput(refusal)
		require.Equal(t, before, fileChecksums(t, source.Dir))

		n.Directives = append(n.Directives, "--value-compression", "yes")
		require.Equal(t, keys, n.Start().Must("DBSIZE"))
		n.Kill()
	}

	n := proc.NewNodeOf(t, limited, "--value-compression", "yes", "--enable-debug-command", "yes").In(source.Dir).Start()
	before := fileChecksums(t, source.Dir)
	n.Must("CONFIG", "SET", "value-compression", "no")
	n.Do("DEBUG", "RELOAD", "NOSAVE")
	require.Equal(t, 1, n.ExitCode())
	require.Equal(t, before, fileChecksums(t, source.Dir))
}

func TestSwapdbFallsBackUnderACgroupLimit(t *testing.T) {
	if !soak.Enabled() {
		t.Skip("set SEXTANT_SOAK")
	}
	directives := []string{"--save", "", "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0", "--repl-diskless-load", "swapdb"}
	source, replica := proc.NewNode(t, directives...).Start(), proc.NewNodeOf(t, limitedProgram(t, 300<<20), directives...).Start()
	source.Must("DEBUG", "POPULATE", 17000, "new", 10000)
	replica.Must("DEBUG", "POPULATE", 16000, "old", 10000)
	replica.Must("REPLICAOF", source.Host, source.Port)
	replica.AwaitOutput("the data does not fit in memory")
	replica.AwaitReply("17000", "DBSIZE")

	larger := proc.NewNode(t, directives...).Start()
	larger.Must("DEBUG", "POPULATE", 35000, "large", 10000)
	replica.Must("REPLICAOF", larger.Host, larger.Port)
	replica.Await("three refusals", func() bool { return larger.Number("sync_full") > 3 })
	replica.Must("REPLICAOF", "NO", "ONE")
	require.Equal(t, "17000", replica.Must("DBSIZE"), "the new data does not fit alone")
}

func TestLoadOfOneKeyUnderACgroupLimit(t *testing.T) {
	if !soak.Enabled() {
		t.Skip("set SEXTANT_SOAK")
	}
	limited := limitedProgram(t, 100<<20)
	for _, script := range []string{
		`redis.call('SETRANGE', 'k', 2e8, 'x')`,
		`for i = 1, 3e6 do redis.call('ZADD', 'k', i, i) end`,
		`for i = 1, 2e4 do redis.call('RPUSH', 'k', string.rep('v', 1e4)) end`,
	} {
		n := proc.NewNode(t, "--save", "").Start()
		n.Must("EVAL", script, 0)
		n.Shutdown("SAVE")
		n.Program = limited
		require.Equal(t, 1, n.Launch().ExitCode(), script)
		n.AwaitOutput("the data does not fit in memory")
	}
}
