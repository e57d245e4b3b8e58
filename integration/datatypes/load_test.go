package datatypes

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// A server with one processor loads serially.
func TestAParallelLoadEqualsASerialOneForEveryType(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	var all []instance
	for _, s := range samples {
		for _, most := range []int{3, 3, 30, 30, 300, 300, largeElements} {
			all = append(all, instance{s, fmt.Sprint("key:", r.Uint64()), 1 + most/2 + r.IntN(most/2)})
		}
	}
	source := fill(proc.NewNode(t, directives...).Start(), all)
	source.Must("SAVE")
	file := source.ReadFile("dump.rdb")
	withFile := func(processors, content string) *proc.Node {
		n := proc.NewNode(t, directives...)
		n.Env = append(n.Env, "GOMAXPROCS="+processors)
		n.WriteFile("dump.rdb", content)
		return n
	}

	want := states(source, all)
	require.Equal(t, want, states(withFile("1", file).Start(), all))
	require.Equal(t, want, states(withFile("8", file).Start(), all))

	refusal := func(processors, content string) string {
		n := withFile(processors, content)
		n.Err = new(proc.Output) // log lines may come before or after the final error
		require.NotZero(t, n.Launch().ExitCode())
		return regexp.MustCompile(`dump\.rdb: .*`).FindString(n.Err.String())
	}
	for range 4 {
		at := r.IntN(len(file))
		for _, damaged := range []string{file[:at], file[:at] + string([]byte{file[at] ^ 1<<r.IntN(8)}) + file[at+1:]} {
			serial := refusal("1", damaged)
			require.NotEmpty(t, serial, "offset %d", at)
			require.Equal(t, serial, refusal("8", damaged), "offset %d", at)
		}
	}
}
