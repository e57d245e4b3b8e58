package clustermode

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	respclient "github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/lua"
)

const (
	// maxCopiedScriptBytes bounds the scripts that a member offers, so that those which applications generate do not pile up for ever.
	maxCopiedScriptBytes = 4 << 20
	// scriptSources is the number of members that a node asks. One may have just restarted too, or have missed a SCRIPT LOAD.
	scriptSources = 8
	// scriptCopyAttempts is how often a member is asked, at intervals of scriptCopyRetry.
	scriptCopyAttempts = 3
	scriptCopyRetry    = time.Second
	scriptCopyTimeout  = 10 * time.Second
	// maxScriptWait is how long an EVALSHA may wait for the copy, after the node's start and again after its first contact with a member.
	maxScriptWait = 3 * time.Second
)

// scriptCopier copies the scripts of SCRIPT LOAD from other members when the node starts or joins. The endpoint's run_id never changes,
// so its clients cannot tell that they would have to load their scripts again after a rolling restart.
type scriptCopier struct {
	// Immutable.
	scripts *lua.Engine
	view    func() *topology.View
	dial    func(context.Context, *topology.Node) (*respclient.Client, error)
	resume  func() // continues the requests that wait while isCopying
	wake    chan struct{}

	waitEnded atomic.Bool
	fetching  sync.Mutex // held while the texts are fetched from one member, so that no script is fetched twice
}

// isCopying reports whether a request for an unknown script should wait.
func (s *scriptCopier) isCopying() bool { return !s.waitEnded.Load() }

func (s *scriptCopier) endWait() {
	if !s.waitEnded.Swap(true) {
		s.resume()
	}
}

func (s *scriptCopier) viewChanged() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// run asks each member when the cluster bus first connects to it, until it has asked scriptSources of them or quit is closed.
// Requests wait for the first member that has scripts, or else for all that are connected, but not for a member that is down.
func (s *scriptCopier) run(quit <-chan struct{}) {
	var copies sync.WaitGroup
	defer copies.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	waitLimit := time.After(maxScriptWait)
	asked, finished, ended := map[bus.NodeID]bool{}, 0, make(chan struct{}, scriptSources)
	for finished < scriptSources {
		nodes, unasked := s.view().Nodes, 0
		for _, i := range rand.Perm(len(nodes)) { //nolint:gosec // spreads the load
			switch member := &nodes[i]; {
			case member.Myself || member.Handshake || asked[member.ID]:
			case !member.Linked || len(asked) == scriptSources:
				unasked++
			default:
				if len(asked) == 0 {
					s.waitEnded.Store(false)
					waitLimit = time.After(maxScriptWait)
				}
				asked[member.ID] = true
				copies.Go(func() {
					s.copyWithRetries(ctx, member)
					ended <- struct{}{}
				})
			}
		}
		awaitsFirstLink := len(asked) == 0 && unasked > 0
		if finished == len(asked) && !awaitsFirstLink {
			s.endWait()
		}
		select {
		case <-s.wake:
		case <-ended:
			finished++
		case <-waitLimit:
			s.endWait()
		case <-quit:
			return
		}
	}
	s.endWait()
}

func (s *scriptCopier) copyWithRetries(ctx context.Context, member *topology.Node) {
	for attempt := 1; s.copyFrom(ctx, member) != nil && attempt < scriptCopyAttempts; attempt++ {
		if !sleep.For(ctx, scriptCopyRetry) { // nothing signals that the member's client port is ready for this node
			return
		}
	}
}

func (s *scriptCopier) copyFrom(ctx context.Context, member *topology.Node) error {
	ctx, cancel := context.WithTimeout(ctx, scriptCopyTimeout)
	defer cancel()
	conn, err := s.dial(ctx, member)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	digests, err := conn.Do("CLUSTER", "LOCALSTATE", "SCRIPTS")
	if err != nil {
		return err
	}
	if err := digests.Err(); err != nil && err != resp.ErrSyntax { // 0.11.0 does not list its scripts
		return err
	}
	s.fetching.Lock()
	defer s.fetching.Unlock()
	if len(digests.Elems) == 0 || s.scripts.LoadedBytes() >= maxCopiedScriptBytes {
		return nil
	}
	var requests [][]string
	for _, digest := range slices.Backward(digests.Elems) { // the oldest first, which keeps their order
		if !s.scripts.IsLoaded(digest.Text()) {
			requests = append(requests, []string{"SCRIPT", "SHOW", digest.Text()})
		}
	}
	for batch := range slices.Chunk(requests, 100) {
		texts, err := conn.Pipeline(batch)
		if err != nil {
			return err
		}
		for _, text := range texts {
			if err := text.Err(); err != nil {
				return err
			}
			_, _ = s.scripts.Compile(text.Str, true) // if it does not compile here, EVALSHA gets NOSCRIPT
		}
	}
	s.endWait()
	return nil
}
