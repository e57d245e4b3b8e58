package search

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/cluster/timeseries"
	"github.com/sextantdb/sextant/resp"
)

// This file is the entry node's side of a small query in a cluster. It sends a brief question to every primary over shared links, and
// merges the answers on the client's event loop. If anything is in the way, such as a large result, a migration or a failover, the
// command starts over on a goroutine, where gather handles the case and finds any error again.

const (
	// maxScatterBytes bounds the results that an event loop merges.
	maxScatterBytes = 128 << 10
	// pausedQueries is the number of queries that skip the scatter after one has failed.
	pausedQueries = 16
)

// scatterPause limits the work that failed scatters waste if most queries of an index are large. It is safe for concurrent use.
type scatterPause struct{ left atomic.Int32 }

func (p *scatterPause) begin() { p.left.Store(pausedQueries) }

// skips reports whether the next query must not scatter.
func (p *scatterPause) skips() bool { return p.left.Load() > 0 && p.left.Add(-1) >= 0 }

// scatterPlan sets the question, the pause and the merge function of a scatter. It reports false if the command cannot scatter.
type scatterPlan func(*scatter) bool

// scatter is a query that waits for brief answers. Owned by the client's event loop.
type scatter struct {
	*parkedCall
	loop     int
	coverage *coverage
	question question
	timeout  time.Duration // 0 for the default
	pause    *scatterPause
	// merge takes the parts of a round. It writes the reply, or begins another round. It reports false if the scatter has failed.
	merge func(parts []*part) bool

	parts []*part // of the current round
	bytes int     // of parts
	timer *time.Timer
	ended bool // it has succeeded or failed, and must not use the call any more
}

// scatter reports whether it has taken over the call.
func (p *parkedCall) scatter(plan scatterPlan, loop int) bool {
	s := &scatter{parkedCall: p, loop: loop, coverage: p.s.coverageOf(p.s.cluster.View())}
	if !s.coverage.scatters || !plan(s) {
		p.denial.Store(nil)
		return false
	}
	s.question.Client, s.question.Groups = p.client(), new(p.s.deps.Store.Groups().Digest())
	s.timer = time.AfterFunc(p.s.timeout(s.timeout), func() { s.s.cluster.Endpoint.Post(loop, s.fail) })
	s.ask()
	return true
}

// ask begins a round.
func (s *scatter) ask() {
	primaries, asker := s.coverage.primaries, s.s.cluster.Endpoint
	argv := append(append(make([][]byte, 0, 2+len(s.question.args)), []byte(shardCommand), s.question.appendBrief(nil)), s.question.args...)
	s.parts, s.bytes = make([]*part, 0, len(primaries)), 0
	size := 0
	for _, word := range argv {
		size += len(word) + len("$16384\r\n\r\n")
	}
	receive := s.receive
	for _, h := range primaries {
		setBriefSlots(argv[1], h.digest)
		asker.Ask(s.loop, h.node.ID, resp.AppendCommand(make([]byte, 0, size), argv...), receive)
	}
}

func (s *scatter) receive(reply endpoint.Reply) {
	if s.ended {
		return
	}
	result, _, answered := cutBulk(reply)
	s.parts, s.bytes = append(s.parts, &part{encoded: result}), s.bytes+len(result)
	switch {
	case !answered || s.bytes > maxScatterBytes || s.budget.reserve(int64(len(result))) != nil:
		s.fail()
	case len(s.parts) < len(s.coverage.primaries):
	case s.s.deps.Partial() || !s.merge(s.parts):
		s.fail()
	}
}

func (s *scatter) end() {
	s.ended = true
	s.timer.Stop()
	s.budget.release()
}

// fail starts the command over, unless the scatter has ended.
func (s *scatter) fail() {
	if s.ended {
		return
	}
	s.end()
	s.pause.begin()
	s.out.Truncate(0)
	s.spent = time.Since(s.began)
	s.leaveLoop()
}

// succeed sends the reply that merge has written.
func (s *scatter) succeed() bool {
	s.end()
	s.s.scattered.Inc()
	s.deliver()
	return true
}

// reserveBrief returns a Reserve function for work on an event loop. That memory is free by the end of the work, so no budget counts it.
func reserveBrief() func(bytes int64) error {
	var held int64
	return func(bytes int64) error {
		held += bytes
		if held > smallQueryBytes {
			return errQueryMemory
		}
		return nil
	}
}

func planSeries(s *scatter) bool {
	s.pause = &s.s.seriesPause
	if s.pause.skips() {
		return false
	}
	s.question = question{Op: opSeries, DB: s.in.DB, Fold: true, args: s.seriesArgv()}
	query, refusal := timeseries.ParseQuery(s.question.args)
	s.merge = func(parts []*part) bool {
		results := make([][]byte, len(parts))
		for i, p := range parts {
			results[i] = p.encoded
		}
		s.out.Swap(make([]byte, 0, 64+s.bytes+s.bytes/2))
		return query.Write(s.out, results, reserveBrief()) == nil && s.succeed()
	}
	return refusal == ""
}

func planSearch(aggregate bool) scatterPlan {
	return func(s *scatter) bool {
		def, err := s.find(s.args[0], "")
		if err != nil {
			return false
		}
		x, q := s.s.indexer.current.Load().byDigest[def.Digest], &s.question
		if x == nil || x.scatterPause.skips() {
			return false
		}
		*q = question{Op: opRun, Digest: def.Digest, Aggregate: aggregate, args: s.args}
		if s.prepare(def, q) != nil || q.request.Cursor {
			return false
		}
		if q.request.NeedsStats() && len(s.coverage.primaries) > 1 {
			q.Op = opStats
		}
		s.pause, s.timeout, s.merge = &x.scatterPause, q.request.Timeout, s.mergeSearch
		return true
	}
}

func (s *scatter) mergeSearch(parts []*part) bool {
	q := &s.question
	if q.Op == opStats {
		stats, err := sumStats(parts)
		if err == nil {
			q.Op, q.Stats = opRun, stats.Encode()
			s.ask()
		}
		return err == nil
	}
	results, err := resultsOf(q.request, parts)
	if err != nil {
		return false
	}
	now := time.Now()
	answer, err := q.request.Merge(results, ft.Scope{Now: now.UnixMilli(), Deadline: now.Add(briefTime), Reserve: reserveBrief()})
	if err != nil {
		return false
	}
	s.out.Swap(make([]byte, 0, 64+s.bytes+s.bytes/2))
	answer.Write(s.out)
	return s.succeed()
}
