package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Replicas run the scripts of the reader port, so the guard before a second shard needs their records too. The guard runs in commands
// that cannot wait for another node. A replica therefore sends its records to the primary when they change, and repeats them for as
// long as they would block a second shard. The primary skips a replica whose report is not recent.

const (
	reportEvery = 500 * time.Millisecond
	reportLasts = 2 * time.Second
	// maxReportBytes is more than maxScripts records need.
	maxReportBytes = 2 << 20
)

// reportedScript is a script of the kind undeclared, as a replica sends it.
type reportedScript struct {
	Name  string          `json:"name"`
	Key   string          `json:"key"`
	Usage keygroup.Sample `json:"usage"`
}

type report struct {
	scripts []script
	expires time.Time
}

// reports has the latest report of each replica. It is safe for concurrent use.
type reports struct {
	mu     sync.Mutex // guards byNode; no other lock is taken under it
	byNode map[bus.NodeID]report
}

func (r *reports) take(from bus.NodeID, encoded []byte, now time.Time) error {
	if len(encoded) > maxReportBytes {
		return fmt.Errorf("it has more than %d bytes", maxReportBytes)
	}
	var received []reportedScript
	if err := json.Unmarshal(encoded, &received); err != nil {
		return err
	}
	next := report{expires: now.Add(reportLasts)}
	for _, s := range received[:min(len(received), maxScripts)] {
		next.scripts = append(next.scripts, script{name: s.Name, kind: undeclared, usage: s.Usage.Usage(), key: s.Key})
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode = map[bus.NodeID]report{}
	}
	maps.DeleteFunc(r.byNode, func(_ bus.NodeID, old report) bool { return now.After(old.expires) })
	r.byNode[from] = next
	return nil
}

// appendOpen adds the recently reported scripts whose keys g does not group, unless scripts has one of the same name.
func (r *reports) appendOpen(scripts []script, g *slot.Groups, now time.Time) []script {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, from := range slices.SortedFunc(maps.Keys(r.byNode), func(a, b bus.NodeID) int { return slices.Compare(a[:], b[:]) }) {
		if now.After(r.byNode[from].expires) {
			continue
		}
		for _, s := range r.byNode[from].scripts {
			listed := slices.ContainsFunc(scripts, func(other script) bool { return other.name == s.name })
			if !listed && !s.usage.Grouped(g) {
				scripts = append(scripts, s)
			}
		}
	}
	return scripts
}

func encodeReport(scripts []script) []byte {
	sent := make([]reportedScript, len(scripts))
	for i, s := range scripts {
		sent[i] = reportedScript{Name: s.name, Key: s.key, Usage: s.usage.Sample()}
	}
	encoded, _ := json.Marshal(sent) // it has only strings
	return encoded
}

// TakeReport records the scripts that a replica has reported.
func (s *Service) TakeReport(from bus.NodeID, encoded []byte) error {
	return s.reports.take(from, encoded, time.Now())
}

// reporter is the state of the goroutine that sends this node's reports.
type reporter struct {
	running atomic.Bool
	sent    atomic.Pointer[[]script] // the version of Advisor.scripts that it has seen last
	wake    chan struct{}            // capacity 1
}

// scriptObserved starts or wakes the reporter. It does not block.
func (s *Service) scriptObserved() {
	r := &s.reporter
	switch {
	case s.Advisor.dismissed.Load():
	case !r.running.Load() && r.running.CompareAndSwap(false, true):
		s.deps.Spawn(s.runReporter)
	case r.sent.Load() != s.Advisor.scripts.Load():
		select {
		case r.wake <- struct{}{}:
		default:
		}
	}
}

// runReporter also runs on a primary, so that its successor learns of the scripts after a handover.
func (s *Service) runReporter() {
	defer s.reporter.running.Store(false)
	tick := time.NewTicker(reportEvery)
	defer tick.Stop()
	for {
		s.reporter.sent.Store(s.Advisor.scripts.Load())
		v, scripts := s.deps.View(), s.Advisor.open(undeclared)
		if v.Size > 1 || len(scripts) == 0 || s.Advisor.dismissed.Load() {
			return
		}
		if v.Role == topology.RoleReplica && v.Primary >= 0 {
			ctx, cancel := context.WithTimeout(s.lifetime, reportLasts)
			_ = s.deps.Report(ctx, v.Nodes[v.Primary].ID, encodeReport(scripts)) // the next report replaces a lost one
			cancel()
		}
		select {
		case <-s.lifetime.Done():
			return
		case <-tick.C:
		case <-s.reporter.wake:
		}
	}
}
