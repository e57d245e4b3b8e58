package live

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp"
)

const (
	retryPause = 500 * time.Millisecond
	// A node answers PING behind all output that it has queued. If data arrives but the answer takes maxLag, the node is buffering for the
	// console, which could evict keys. If nothing arrives for maxSilence, the node or the network has failed.
	pingInterval = 100 * time.Millisecond
	maxLag       = 300 * time.Millisecond
	maxSilence   = 3 * time.Second
	// minBacklog is how much must have arrived for a late answer to count as lag, and not as a slow command or a distant node.
	minBacklog = 256 << 10
	// maxFullFrame is the longest line that a full node may send. It buffers several such lines at once, in place of keys.
	maxFullFrame = 128 << 10
)

var (
	errLagging = errors.New("it sends faster than the console can read")
	errSilent  = errors.New("it does not answer")
	errLong    = errors.New("it sends large values")
	errMoved   = errors.New("the channel's slot has moved")
)

// Source is one connection that a Feed keeps open.
type Source struct {
	Name   string // in the text of a Gap
	Advice string // follows the error of a refusal
	// Dial returns a connection that is logged in, and the address of its node.
	Dial func(ctx context.Context) (conn net.Conn, node string, err error)
	// Command is MONITOR, or a subscription to one name.
	Command []string
	// Full says that the node has little free memory. The feed then gives up on it at the first sign of a large output buffer.
	Full bool
	// Handle receives each line of MONITOR as the input of ParseCall, and each message as the parts of its array. A long part is cut.
	Handle func(f *Feed, node string, parts []Part)
	// Check, if not nil, runs a few times a second. Its error closes the connection, and Dial then chooses a node again.
	// Dial, Handle and Check run on one goroutine.
	Check func() error
}

// follow reads from a source until the feed ends, and reconnects after a failure.
func (f *Feed) follow(s Source) {
	started := sync.OnceFunc(f.sourceStarted)
	var failedAt time.Time
	for {
		err := f.read(s, func() {
			if !failedAt.IsZero() {
				f.markGap(fmt.Sprintf("%s continues after a gap of %v.", s.Name, time.Since(failedAt).Round(100*time.Millisecond)))
			}
			failedAt = time.Time{}
			started()
		})
		if isRefusal(err) {
			f.end(fmt.Errorf("%s: %w%s", s.Name, err, s.Advice))
		}
		if f.ctx.Err() != nil {
			return
		}
		if s.Full && (err == errLong || err == errLagging) {
			f.markGap(fmt.Sprintf("%s is no longer shown: %v, and it is so full that its output buffer would evict keys or refuse writes.", s.Name, err))
			started()
			return
		}
		if failedAt.IsZero() {
			failedAt = time.Now()
			f.markGap(fmt.Sprintf("%s is interrupted: %v.", s.Name, err))
		}
		started()
		select {
		case <-f.ctx.Done():
		case <-time.After(retryPause):
		}
	}
}

// isRefusal reports whether another attempt would get the same error.
func isRefusal(err error) bool {
	reply, ok := errors.AsType[resp.Error](err)
	return ok && slices.Contains([]string{"NOPERM", "WRONGPASS", "NOAUTH", "ERR"}, reply.Code()) && reply != resp.ErrMaxClients && reply != resp.ErrMaxClientsBus
}

// read uses one connection, and returns why it has ended. It calls connected when the node has accepted the command.
func (f *Feed) read(s Source, connected func()) error {
	conn, node, err := s.Dial(f.ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(f.ctx)
	defer cancel(nil)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if _, err := conn.Write(resp.AppendCommandStrings(nil, s.Command...)); err != nil {
		return err
	}
	watch := &watchdog{conn: conn, full: s.Full}
	go func() { cancel(watch.run(ctx)) }()
	in := bufio.NewReaderSize(watch, 64<<10)
	for first := true; ; first = false {
		parts, err := readFrame(in)
		if err != nil {
			cancel(err)
			return context.Cause(ctx)
		}
		watch.frameFrom = watch.received.Load()
		switch kind := string(parts[0].Data); {
		case first:
			connected()
		case kind == "PONG" || kind == "pong":
			watch.answers.Add(1)
			if s.Check != nil {
				if err := s.Check(); err != nil {
					return err
				}
			}
		case kind == "sunsubscribe":
			return errMoved
		default:
			s.Handle(f, node, parts)
		}
	}
}

// watchdog tells whether the console keeps up with a node.
type watchdog struct {
	conn              net.Conn     // immutable
	full              bool         // immutable; see Source.Full
	received, answers atomic.Int64 // written by the reader
	frameFrom         int64        // received at the end of the last frame; owned by the reader
}

func (w *watchdog) Read(p []byte) (int, error) {
	if w.full && w.received.Load()-w.frameFrom >= maxFullFrame {
		return 0, errLong
	}
	n, err := w.conn.Read(p)
	w.received.Add(int64(n))
	return n, err
}

// run returns when the connection must be closed.
func (w *watchdog) run(ctx context.Context) error {
	ticks := time.NewTicker(pingInterval)
	defer ticks.Stop()
	var (
		pings, receivedBefore int64
		sentAt                time.Time
	)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticks.C:
		}
		switch waited := time.Since(sentAt); {
		case w.answers.Load() >= pings:
			pings, sentAt, receivedBefore = pings+1, time.Now(), w.received.Load()
			if _, err := w.conn.Write(resp.AppendCommandStrings(nil, "PING")); err != nil {
				return err
			}
		case waited >= maxLag && w.received.Load()-receivedBefore >= minBacklog:
			return errLagging
		case waited >= maxSilence:
			return errSilent
		}
	}
}
