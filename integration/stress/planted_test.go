//go:build integration

package stress

import (
	"context"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/command"
)

func TestPlantedFaultsAreFound(t *testing.T) {
	work := mix{kind(command.String)}
	for verdict, plant := range map[string]func(r *run, primary, replica *proc.Node){
		`in 1 keys, such as ["0:counter{1}1"]`: func(r *run, _, replica *proc.Node) {
			replica.Must("CONFIG", "SET", "replica-read-only", "no")
			replica.Must("INCR", "counter{1}1")
			r.compareCopies()
		},
		"answers [PEXPIRETIME string{1}1]": func(r *run, primary, replica *proc.Node) {
			primary.Must("SET", "string{1}1", "v", "EX", 5000)
			replica.AwaitCaughtUp(primary)
			replica.Must("CONFIG", "SET", "replica-read-only", "no")
			replica.Must("EXPIRE", "string{1}1", 9000)
			r.compareCopies()
		},
		"logged == CRITICAL ==": func(r *run, primary, replica *proc.Node) {
			primary.Must("DEBUG", "REPLICATE", "LSET", "absent", 0, 0)
			replica.AwaitOutput("no such key")
			r.checkLogs()
		},
		"has crashed": func(r *run, _, replica *proc.Node) {
			replica.Do("DEBUG", "PANIC")
			proc.Await(r.t, "the verdict", r.failed)
		},
		"gave no reply": func(r *run, _, replica *proc.Node) {
			r.replyTimeout = time.Second
			replica.Freeze()
			r.play(work)
		},
		"does not serve": func(r *run, primary, _ *proc.Node) {
			primary.Must("CONFIG", "SET", "min-replicas-to-write", 2)
			r.checkService()
		},
		"ignores SIGTERM": func(r *run, primary, _ *proc.Node) {
			primary.Freeze()
			r.terminate()
		},
	} {
		t.Run(verdict, func(t *testing.T) {
			t.Parallel()
			r := newRun(t, setup{}, rand.New(rand.NewPCG(1, 0)))
			r.stateTimeout = time.Second
			plant(r, r.nodes[0], r.nodes[1])
			require.ErrorContains(t, context.Cause(r.ctx), verdict)
			if !r.stopping.Load() {
				r.nodes[1].Signal(syscall.SIGCONT)
				require.Contains(t, r.goroutines(), "resp/server.(*Loop)")
			}
		})
	}
}

func TestStarvationIsRelative(t *testing.T) {
	require.Equal(t, 1, starving([]int64{400, 1, 380}, *starvationTime))
	require.Equal(t, -1, starving([]int64{400, 1, 380}, time.Second), "one long command can delay a probe")
	require.Equal(t, -1, starving([]int64{9, 0, 3}, time.Minute), "a busy machine slows all probes")
}
