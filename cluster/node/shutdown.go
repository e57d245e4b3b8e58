package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/store/persist"
)

// shutdown is the end of the node as the server family sees it.
type shutdown struct{ n *node }

var (
	errEnding     = errors.New("the node is shutting down")
	errInitialAOF = errors.New("Writing initial AOF, can't exit.")
)

// ending is an orderly end under way.
type ending struct {
	deadlineMs atomic.Int64 // Unix time until which replicas are waited for; 0: none are
	patience   atomic.Int64 // the time.Duration for which the endpoint may drain

	// drain is the parent context of the endpoint's drain, and cancelDrain ends it for good. Immutable.
	drain       context.Context
	cancelDrain context.CancelFunc

	signalled stopRequest

	mu       sync.Mutex
	abort    context.CancelFunc // guarded by mu, like all here; nil: none is under way
	waiting  bool               // it waits for replicas, so it can still be aborted
	skipAOF  context.CancelFunc // ends the attempt's wait for the initial AOF
	requests []shutdownRequest  // unanswered; the attempt uses the options of the first
	dropped  bool               // a script was dropped halfway, so the node cannot serve again
}

// shutdownRequest is one call of beginShutdown.
type shutdownRequest struct {
	why     string
	options admin.ShutdownOptions
	failed  func(resp.Error)
	aborted bool
}

// requestedByUser is the reason of a SHUTDOWN command.
const requestedByUser = "User requested shutdown..."

func (r shutdownRequest) skipsAOF() bool { return r.options.Now || r.options.Force }

func (s shutdown) Begin(o admin.ShutdownOptions, failed func(resp.Error)) {
	s.n.beginShutdown(requestedByUser, o, failed)
}

func (s shutdown) Abort() bool {
	e := &s.n.ending
	return e.signalled.withdrawIf(func(pending bool) bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.dropped {
			return false
		}
		if e.abort == nil && pending {
			s.n.log.Warning("%s", host.ErrShutdownAborted)
			return true
		}
		return e.abortLocked()
	})
}

// abortLocked ends the attempt for the present requests, unless it is too late. A later request gets a new attempt. REQUIRES: mu.
func (e *ending) abortLocked() bool {
	if e.abort == nil || !e.waiting {
		return false
	}
	e.abort()
	for i := range e.requests {
		e.requests[i].aborted = true
	}
	return true
}

// giveUp aborts the requests that have the options of a failed attempt, unless that attempt was itself aborted.
func (e *ending) giveUp(ctx context.Context, failed admin.ShutdownOptions) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i, r := range e.requests {
		if ctx.Err() == nil && r.options == failed {
			e.requests[i].aborted = true
		}
	}
}

// underWay reports whether an orderly end has begun.
func (e *ending) underWay() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.abort != nil
}

// decided says that the end is not waited with any more. It reports false when it was aborted.
func (e *ending) decided(ctx context.Context) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.waiting = false
	return ctx.Err() == nil
}

// beginShutdown starts the orderly end on a goroutine of its own. failed is told when it did not
// come to that. A request joins a running attempt; if that has other options and fails, the request gets its own attempt.
func (n *node) beginShutdown(why string, o admin.ShutdownOptions, failed func(resp.Error)) {
	e := &n.ending
	e.mu.Lock()
	defer e.mu.Unlock()
	e.requests = append(e.requests, shutdownRequest{why: why, options: o, failed: failed})
	n.serveShutdownsLocked()
}

// serveShutdownsLocked starts or shortens an attempt for the unanswered requests. REQUIRES: ending.mu.
func (n *node) serveShutdownsLocked() {
	e := &n.ending
	if e.abort == nil && len(e.requests) > 0 {
		n.attemptShutdownLocked(e.requests[0])
	}
	if slices.ContainsFunc(e.requests, shutdownRequest.skipsAOF) {
		e.skipAOF()
	}
}

// attemptShutdownLocked starts an attempt. REQUIRES: ending.mu.
func (n *node) attemptShutdownLocked(first shutdownRequest) {
	e := &n.ending
	ctx, cancel := context.WithCancel(context.Background())
	aofWait, skipAOF := context.WithCancel(ctx)
	e.abort, e.skipAOF, e.waiting = cancel, skipAOF, true
	go func() {
		defer cancel()
		n.log.Notice("%s", first.why)
		err := n.shutDown(ctx, aofWait, first.options)
		if err == nil {
			n.finish(0)
			return
		}
		n.log.Warn("{error}", zap.Error(err))
		if !errors.Is(err, host.ErrShutdownAborted) {
			n.log.Warning("Errors trying to shut down the server. Check the logs for more information.")
		}
		e.giveUp(ctx, first.options) // first, so that no script is dropped once the node has decided to stay
		n.cancelShutdown()
		e.mu.Lock()
		var refused, rest []shutdownRequest
		for _, r := range e.requests {
			if r.aborted {
				refused = append(refused, r)
			} else {
				rest = append(rest, r)
			}
		}
		e.abort, e.requests = nil, rest
		n.serveShutdownsLocked()
		e.mu.Unlock()
		for _, r := range refused {
			r.failed(resp.ErrShutdown)
		}
	}()
}

// shutDown waits for the replicas and saves. While it works no write is accepted, so that
// what is on disk and at the replicas at the end is everything.
func (n *node) shutDown(ctx, aofWait context.Context, o admin.ShutdownOptions) error {
	for n.cronPaused.Load() { // DEBUG PAUSE-CRON: a shutdown is periodic work too
		select {
		case <-ctx.Done():
			return host.ErrShutdownAborted
		case <-time.After(10 * time.Millisecond):
		}
	}
	if err := n.mode.Leave(ctx, o); err != nil {
		return err
	}
	limit := time.Duration(n.cfg.Now().ShutdownTimeout) * time.Second
	patient := !o.Now && limit > 0
	if patient && !o.Force {
		n.awaitInitialAOF(aofWait, limit)
	}
	n.shard.Step(shard.Stop{})
	n.disp.Fence(nowMs())
	if patient {
		n.awaitReplicas(ctx, limit)
	}
	if !n.ending.decided(ctx) {
		return host.ErrShutdownAborted
	}
	before := n.markers.Final()
	saved, err := n.saveAtEnd(o)
	if err != nil {
		if !o.Force {
			return fmt.Errorf("Error trying to save the DB, can't exit: %w", err)
		}
		n.log.Warn("Error trying to save the DB, but shutdown is forced: {error}", zap.Error(err))
	}
	if patient {
		n.ending.patience.Store(int64(limit))
	}
	if !saved && n.repl.FileAhead() {
		return nil // as during a load, the position in memory does not describe the files
	}
	final := n.markers.Final()
	n.finishLeaving(final, saved && final == before)
	return nil
}

// awaitReplicas waits until every replica has acknowledged the whole stream, at most for limit.
func (n *node) awaitReplicas(ctx context.Context, limit time.Duration) {
	if n.repl.Behind() == 0 || n.repl.IsReplica() {
		return
	}
	n.log.Notice("Waiting for replicas before shutting down.")
	n.ending.deadlineMs.Store(nowMs() + limit.Milliseconds())
	defer n.ending.deadlineMs.Store(0)
	defer func() {
		if ctx.Err() == nil {
			n.repl.TellLagging()
		}
	}()
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for n.repl.Behind() > 0 { // a PING may extend the stream during the wait
		if n.commits.Wait(bounded, commit.CaughtUp) != nil {
			return
		}
	}
}

// awaitInitialAOF waits, at most for limit, for the rewrite that follows a full sync or turns the AOF on.
func (n *node) awaitInitialAOF(ctx context.Context, limit time.Duration) {
	_ = n.aof.Flush(false) // makes the AOF notice a full sync that has just ended
	if n.aof.Waiting() && !n.filesAhead() {
		n.log.Notice("Waiting for the initial AOF rewrite before shutting down.")
		bounded, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		n.changed.Await(bounded.Done(), func() bool { return !n.aof.Waiting() || n.filesAhead() })
	}
}

// saveAtEnd saves as SHUTDOWN's words say, and leaves the mark that proves the file complete. saved reports that the files
// which the next start loads hold every write.
func (n *node) saveAtEnd(o admin.ShutdownOptions) (saved bool, _ error) {
	v := n.cfg.Now()
	save := o.Save != admin.SaveNever && (o.Save != admin.SaveIfConfigured || len(v.Save) > 0)
	if !save && !v.AppendOnly {
		return false, nil
	}
	if n.filesAhead() {
		return false, nil
	}
	// A replica applies and acknowledges nothing behind what it saves.
	thaw := n.freezeUnlessLoading()
	if thaw == nil || n.filesAhead() { // a full sync emptied memory just before the link stopped
		return false, nil
	}
	if save && o.Save == admin.SaveIfConfigured && n.repl.FileAhead() {
		n.log.Notice("Skipping the final RDB snapshot, because a full sync has superseded the data in memory.")
		if save = false; !v.AppendOnly {
			return false, nil
		}
	}
	err := n.endAOF(v, o)
	if err == nil && save {
		n.log.Notice("Saving the final RDB snapshot before exiting.")
		err = n.saveNow(errEnding)
	}
	if err == nil && o.Save != admin.SaveNever {
		err = n.files.MarkComplete()
	}
	if err != nil {
		thaw()
	}
	return err == nil && !n.aof.Waiting(), err
}

// freezeUnlessLoading freezes replication. It returns nil if a load begins first, because Freeze would wait for its end.
// The node must then stop, which cancels the load.
func (n *node) freezeUnlessLoading() (thaw func()) {
	result, frozen := make(chan func(), 1), make(chan struct{})
	go func() {
		result <- n.repl.Freeze()
		close(frozen)
	}()
	n.changed.Await(frozen, n.loading)
	select {
	case thaw = <-result:
	default:
	}
	return thaw
}

// endAOF makes the append only file durable for good. One whose first base is not complete proves
// nothing, so that the end is refused unless it is forced.
func (n *node) endAOF(v *config.Values, o admin.ShutdownOptions) error {
	if !v.AppendOnly {
		return nil
	}
	_ = n.aof.Flush(false) // as in awaitInitialAOF; the next flush reports any error
	if n.aof.Waiting() {
		if !o.Force {
			return errInitialAOF
		}
		n.log.Warning("Writing initial AOF. Exiting anyway.")
	}
	n.log.Notice("Calling fsync() on the AOF file.")
	n.aof.CancelRewrite(errEnding)
	end := n.repl.Stream.End()
	if err := n.aof.Flush(true); err != nil {
		n.log.Warn("Fail to fsync the AOF file: {error}.", zap.Error(config.Strerror(err)))
		return fmt.Errorf("the AOF file: %w", err)
	}
	n.saveResumePoint(end)
	return nil
}

// saveNow saves in the foreground. It aborts any other snapshot with the given reason.
func (n *node) saveNow(reason error) error {
	for {
		n.saver.Cancel()
		err := n.saver.Save(context.Background())
		if !errors.Is(err, persist.ErrInProgress) {
			return err
		}
		if other := n.source.Current(); other != nil {
			other.Abort(reason)
		}
		<-n.source.Idle()
	}
}

// finish ends the node with an exit code; the first one counts. A load under way is given up.
func (n *node) finish(code int) {
	n.ending.signalled.withdraw()
	n.endLoad(errEnding)
	select {
	case n.over <- code:
	default:
	}
}

// duplicateSignalWindow is how long a further SIGTERM counts as the first signal. Service managers signal both the process and its
// group.
const duplicateSignalWindow = time.Second

// obey starts a graceful shutdown on SIGINT or SIGTERM, and retries it until it succeeds.
// During a shutdown, SIGINT ends the node at once. A repeated SIGTERM ends
// only the endpoint's drain, when the data is already saved, because init systems repeat it on their own.
func (n *node) obey(signals <-chan os.Signal) {
	pause := func(ctx context.Context, delay time.Duration) {
		n.log.Warn("The shutdown will be retried within {seconds} seconds. SHUTDOWN ABORT cancels it, and SHUTDOWN FORCE exits even if data is lost.",
			zap.Int64("seconds", int64(delay.Seconds())))
		waiting := n.aof.Waiting()
		n.changed.Await(ctx.Done(), func() bool { return waiting && !n.aof.Waiting() })
	}
	var first time.Time
	for s := range signals {
		if first.IsZero() || !n.ending.underWay() {
			first = time.Now()
		}
		if n.ending.underWay() && (s == syscall.SIGINT || n.released() && time.Since(first) >= duplicateSignalWindow) {
			n.log.Warning("You insist... exiting now.")
			n.ending.cancelDrain()
			n.finish(1)
			continue
		}
		n.ending.signalled.start(func(failed func()) { // joins a shutdown in progress, which may still fail
			v := n.cfg.Now()
			name, flags := "SIGTERM", v.ShutdownOnSigterm
			if s == syscall.SIGINT {
				name, flags = "SIGINT", v.ShutdownOnSigint
			}
			n.beginShutdown("Received "+name+" scheduling shutdown...", flags.Options(), func(resp.Error) {
				n.log.Warning("SIGTERM received but errors trying to shut down the server, check the logs for more information")
				failed()
			})
		}, pause)
	}
}

// released reports whether Stop has begun.
func (n *node) released() bool {
	select {
	case <-n.quit:
		return true
	default:
		return false
	}
}
