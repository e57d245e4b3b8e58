// Package live follows the output of MONITOR and of subscriptions for the console's pages. It reads from the nodes as fast as they
// send, and keeps a bounded number of lines until the page fetches them, so a slow page never fills a node's output buffer. It does not
// know the cluster or the user: a Source connects and logs in.
package live

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"sync"
	"time"
)

const (
	maxFeeds = 4
	maxLines = 500 // between two reads; also the bound on gaps
	// idleTimeout ends a feed whose page has stopped reading.
	idleTimeout = 10 * time.Second
)

// ErrTooMany is the error of Feeds.Start at the limit.
var ErrTooMany = errors.New("This node already serves four live pages. Stop one, or use the console of another node.")

// Line is a command or a message.
type Line struct {
	At   int64  `json:"at"` // Unix milliseconds
	Node string `json:"node"`
	From string `json:"from"` // the client of a command, or the channel of a message
	Kind string `json:"kind"` // the database of a command, or "shard" for a shard channel
	Text string `json:"text"`
	// Of a command.
	Part      bool `json:"part,omitempty"`      // it is one shard's part of a request across shards
	Unchecked bool `json:"unchecked,omitempty"` // it is too long to tell whether it matches the filter for keys
}

// Gap marks where the lines of a Source stop or continue.
type Gap struct {
	At   int64  `json:"at"`
	Text string `json:"text"`
}

// Batch is what a feed has collected since it was last read.
type Batch struct {
	Lines   []Line `json:"lines"`
	Gaps    []Gap  `json:"gaps"`
	Dropped int64  `json:"dropped"`         // lines, since the start
	Ready   bool   `json:"ready"`           // every Source has been connected, or has a Gap
	Ended   string `json:"ended,omitempty"` // why no more will follow

	// Of a profiler, since the start.
	Total    int64   `json:"total"`
	Commands []Count `json:"commands"`
	Prefixes []Count `json:"prefixes"`
}

// Feed collects the lines of one page. Any goroutine may use it.
type Feed struct {
	// Immutable.
	owner string
	end   context.CancelCauseFunc
	ctx   context.Context
	idle  *time.Timer

	mu sync.Mutex
	// Guarded by mu.
	batch              Batch
	starting           int // sources without a first result
	commands, prefixes tally
}

// Add keeps a line. If the page has fallen behind, it drops the oldest one.
func (f *Feed) Add(line Line) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.batch.Lines) == maxLines {
		f.batch.Dropped++
		f.batch.Lines = f.batch.Lines[1:]
	}
	f.batch.Lines = append(f.batch.Lines, line)
}

// Count counts a command of a profiler, and the prefixes of its keys.
func (f *Feed) Count(command string, prefixes []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.batch.Total++
	f.commands.add(command)
	for _, prefix := range prefixes {
		f.prefixes.add(prefix)
	}
}

func (f *Feed) markGap(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.batch.Gaps) < maxLines {
		f.batch.Gaps = append(f.batch.Gaps, Gap{time.Now().UnixMilli(), text})
	}
}

func (f *Feed) sourceStarted() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.starting--
}

// Read returns the new lines, and keeps the feed alive.
func (f *Feed) Read() Batch {
	f.idle.Reset(idleTimeout)
	cause := context.Cause(f.ctx)
	f.mu.Lock()
	defer f.mu.Unlock()
	b := f.batch
	f.batch.Lines, f.batch.Gaps = nil, nil
	b.Ready, b.Commands, b.Prefixes = f.starting == 0, f.commands.top(), f.prefixes.top()
	if cause != nil {
		b.Ended = cause.Error()
	}
	return b
}

// Stop closes the feed's connections.
func (f *Feed) Stop() { f.end(errors.New("Stopped.")) }

// Feeds is the set of a console's feeds. The zero value is empty, and any goroutine may use it.
type Feeds struct {
	mu   sync.Mutex
	byID map[string]*Feed // guarded by mu; an ended feed stays until it is idle, for its last read
}

// Start follows sources, and returns the feed's ID. Only owner can find it. With a limit, it stops by itself after that time.
func (s *Feeds) Start(owner string, sources []Source, limit time.Duration) (id string, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.byID) >= maxFeeds {
		maps.DeleteFunc(s.byID, func(_ string, f *Feed) bool { return f.ctx.Err() != nil })
	}
	if len(s.byID) >= maxFeeds {
		return "", ErrTooMany
	}
	if s.byID == nil {
		s.byID = map[string]*Feed{}
	}
	id = rand.Text()
	f := &Feed{owner: owner, starting: len(sources)}
	f.ctx, f.end = context.WithCancelCause(context.Background())
	f.idle = time.AfterFunc(idleTimeout, func() {
		f.Stop()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.byID, id)
	})
	if limit > 0 {
		timer := time.AfterFunc(limit, func() { f.end(errors.New("Stopped at the time limit.")) })
		context.AfterFunc(f.ctx, func() { timer.Stop() })
	}
	s.byID[id] = f
	for _, source := range sources {
		go f.follow(source)
	}
	return id, nil
}

// Find returns nil if owner has no such feed.
func (s *Feeds) Find(owner, id string) *Feed {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.byID[id]; f != nil && f.owner == owner {
		return f
	}
	return nil
}

// StopAll stops every feed.
func (s *Feeds) StopAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.byID {
		f.Stop()
	}
}
