//go:build integration

package stress

import (
	"fmt"
	"regexp"
	"slices"
	"syscall"

	"github.com/sextantdb/sextant/integration/proc"
)

// await calls check until it returns nil, and fails the run with its last error if that takes too long.
func (r *run) await(check func() error) {
	var err error
	if !proc.Poll(r.stateTimeout, func() bool {
		if r.failed() {
			return true
		}
		err = check()
		return err == nil
	}) {
		r.fail(err)
	}
}

func (r *run) watchExit(n *proc.Node) {
	<-n.Ended()
	if !r.stopping.Load() {
		r.fail(&nodeError{n.Addr(), "has crashed"})
	}
}

// alarms matches a replica's report that a replicated command has failed. The full sync that follows would hide the difference.
var alarms = regexp.MustCompile(`== CRITICAL ==.*`)

func (r *run) checkLogs() {
	for _, n := range r.nodes {
		if line := alarms.FindString(n.Out.String()); line != "" {
			r.fail(&nodeError{n.Addr(), "logged " + line})
		}
	}
}

// checkService requires that every slot with keys takes a write, on its owner and through each endpoint.
func (r *run) checkService() {
	s := r.newSession("")
	defer s.close()
	for _, n := range r.nodes {
		s.moveTo(n).do("CONFIG SET maxmemory 0")
	}
	if r.shards > 1 {
		r.await(func() error { // closes the slots that moveKeys has left open
			if out, err := proc.Run(proc.Binary(), "cluster", "fix", "--yes", "--replace", r.nodes[0].Addr()); err != nil {
				return &nodeError{r.nodes[0].Addr(), "is in a cluster that fix cannot repair:\n" + proc.Tail(out, 10)}
			}
			return nil
		})
	}
	entries := [][]string{r.addrs()[:len(r.nodes)]}
	for _, endpoint := range r.endpoints {
		entries = append(entries, []string{endpoint})
	}
	for _, addrs := range entries {
		for tag := range tags {
			r.await(func() error { return s.writeToAny(addrs, fmt.Sprintf("last{%d}", tag)) })
		}
	}
}

func (s *session) writeToAny(addrs []string, key string) error {
	var replies []string
	for _, s.addr = range addrs {
		s.close()
		replies = append(replies, s.do("SET "+key+" 1"))
		if slices.Contains(replies, "OK") {
			return nil
		}
	}
	return &nodeError{addrs[0], fmt.Sprintf("does not serve %s; %v replied %q", key, addrs, replies)}
}

// terminate requires that SIGTERM ends every process successfully.
func (r *run) terminate() {
	if r.failed() {
		return // the report needs the goroutines
	}
	r.stopping.Store(true)
	for _, n := range r.processes() {
		n.Signal(syscall.SIGTERM)
	}
	for _, n := range r.processes() {
		if !proc.Poll(r.stateTimeout, n.HasEnded) {
			r.fail(&nodeError{n.Addr(), "ignores SIGTERM"})
		} else if code := n.ExitCode(); code != 0 {
			r.fail(&nodeError{n.Addr(), fmt.Sprint("exited with status ", code)})
		}
	}
}
