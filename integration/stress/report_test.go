//go:build integration

package stress

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// tally counts replies by their error code, which shows how much of a round's work has run.
type tally struct {
	mu     sync.Mutex
	counts map[string]int // guarded by mu
}

func (t *tally) add(replies []resp.Value) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]int{}
	}
	for _, reply := range replies {
		code := "ok"
		if reply.Err() != nil {
			code = cmp.Or(errorCode.FindString(reply.Text()), "ERR")
		}
		t.counts[code]++
	}
}

var errorCode = regexp.MustCompile(`^[A-Z]{3,}`)

// take returns the counts since its last call.
func (t *tally) take() (counts map[string]int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts, t.counts = t.counts, nil
	return counts
}

// nodeError is a failure that showed at an address.
type nodeError struct{ addr, problem string }

func (e *nodeError) Error() string { return e.addr + " " + e.problem }

// divergence is a replica whose digest differs from its primary's.
type divergence struct{ primary, replica *proc.Node }

// Error asks the nodes which keys differ, so they must still be running.
func (d *divergence) Error() string {
	want, got := digests(d.primary), digests(d.replica)
	differing := maps.Clone(want)
	maps.Copy(differing, got)
	maps.DeleteFunc(differing, func(key, _ string) bool { return want[key] == got[key] })
	keys := slices.Sorted(maps.Keys(differing))
	return fmt.Sprintf("%s differs from its primary %s in %d keys, such as %q; they have %d and %d keys at the offsets %s and %s",
		d.replica.Addr(), d.primary.Addr(), len(keys), keys[:min(10, len(keys))], len(got), len(want),
		d.replica.Info("slave_repl_offset"), d.primary.Info("master_repl_offset"))
}

func digests(n *proc.Node) map[string]string {
	byKey := map[string]string{}
	for db := range 2 {
		selected := proc.Words("SELECT", db)
		replies := n.Send(selected, []string{"KEYS", "*"})
		if keys := replies[1].Texts(); replies[0].Err() == nil {
			for i, digest := range n.Send(selected, proc.Words("DEBUG", "DIGEST-VALUE", keys))[1].Texts() {
				byKey[fmt.Sprint(db, ":", keys[i])] = digest
			}
		}
	}
	return byKey
}

var (
	dumpStart = regexp.MustCompile(`(?m)^(SIG[A-Z]+: |panic: |fatal error: |WARNING: DATA RACE)`)
	// dumpNoise matches the frames of the runtime, and the frame pointers of the others.
	dumpNoise = regexp.MustCompile(`(?m)^(created by )?runtime\..*\n\t.*\n| \+0x.*`)
)

// goroutines ends the processes with SIGQUIT, and returns their goroutines or the reports of their crashes.
func (r *run) goroutines() string {
	for _, n := range r.processes() {
		n.Signal(syscall.SIGQUIT)
	}
	var all strings.Builder
	for _, n := range r.processes() {
		proc.Poll(proc.Patience, n.HasEnded)
		log := n.Out.String()
		if at := dumpStart.FindStringIndex(log); at != nil {
			fmt.Fprintf(&all, "the goroutines of %s:\n", n.Addr())
			for i, stack := range strings.SplitAfter(dumpNoise.ReplaceAllString(log[at[0]:], ""), "\n\n") {
				if i == 0 || strings.Contains(stack, "sextant") {
					all.WriteString(stack)
				}
			}
		}
	}
	return all.String()
}

// keepLogs writes each process's output to a new directory in $SOAK_DIR or the temporary directory, and returns its path.
func (r *run) keepLogs() string {
	dir, err := os.MkdirTemp(os.Getenv("SOAK_DIR"), "sextant-stress-")
	require.NoError(r.t, err)
	for _, n := range r.processes() {
		require.NoError(r.t, os.WriteFile(filepath.Join(dir, fmt.Sprint(n.Port, ".log")), []byte(n.Out.String()), 0o644))
	}
	return dir
}
