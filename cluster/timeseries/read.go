package timeseries

import (
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

// openBucket returns the sample that LATEST adds to a series.
func (o Options) openBucket(c *command.Ctx, s *series.Series) (x series.Sample, exists bool, err resp.Error) {
	if !s.HasSource || !withLatest(c.Argv) {
		return x, false, ""
	}
	l, err := o.ruleKeysOf(c, s)
	if err == "" {
		x, exists = l.latest()
	}
	return x, exists, err
}

func (o Options) get(c *command.Ctx) {
	s, err := seriesIn(c.Read(c.Argv[1]))
	switch {
	case len(c.Argv) > 3:
		err = errArity
	case err == "" && len(c.Argv) == 3 && !withLatest(c.Argv):
		err = tsdb + "wrong 3rd argument"
	}
	if fail(c, err) {
		return
	}
	x, exists, err := o.openBucket(c, s)
	if !exists {
		x, exists = s.Last()
	}
	switch {
	case fail(c, err):
	case exists:
		writeRow(c.Out, x.Time, x.Value)
	default:
		c.Out.Array(0)
	}
}

func (o Options) info(c *command.Ctx) {
	e, found := c.Read(c.Argv[1])
	s, err := seriesIn(e, found)
	if len(c.Argv) > 3 {
		err = errArity
	}
	if fail(c, err) {
		return
	}
	bytes := e.MemoryUsage()
	l, err := o.ruleKeysOf(c, s)
	if fail(c, err) {
		return
	}
	w, fields := c.Out, 14
	debug := options(c.Argv[2:]).has("DEBUG")
	if debug {
		fields += 2
	}
	count, first := s.Retained()
	last, _ := s.Last()
	w.Map(fields)
	writeFigure(w, "totalSamples", int64(count))
	writeFigure(w, "memoryUsage", bytes)
	writeFigure(w, "firstTimestamp", first)
	writeFigure(w, "lastTimestamp", last.Time)
	writeFigure(w, "retentionTime", s.Retention)
	writeFigure(w, "chunkCount", int64(max(len(s.Chunks()), 1))) // clients divide by it
	writeFigure(w, "chunkSize", s.ChunkBytes)
	w.Simple("chunkType")
	w.Simple(s.Encoding())
	w.Simple("duplicatePolicy")
	if s.Policy == series.NoPolicy {
		w.Null()
	} else {
		w.Simple(s.Policy.String())
	}
	w.Simple("labels")
	writeLabels(w, s.Labels)
	writeRules(w, l)
	writeFigure(w, "ignoreMaxTimeDiff", s.IgnoreTime)
	w.Simple("ignoreMaxValDiff")
	w.Double(s.IgnoreValue)
	if debug {
		w.Simple("keySelfName")
		w.BulkString(s.Key)
		w.Simple("Chunks")
		writeChunks(w, s.Chunks())
	}
}

func writeFigure(w *resp.Writer, name string, n int64) {
	w.Simple(name)
	w.Int(n)
}

func writeRules(w *resp.Writer, l *ruleKeys) {
	w.Simple("sourceKey")
	if l.incoming() == nil {
		w.Null()
	} else {
		w.BulkString(l.series.Source)
	}
	rules := l.outgoing()
	w.Simple("rules")
	writeEntries(w, len(rules))
	for _, r := range rules {
		writeEntry(w, []byte(r.Destination), 3)
		w.Int(r.Duration)
		w.Simple(strings.ToUpper(r.Aggregator.String()))
		w.Int(r.Alignment)
	}
}

// writeChunks gives an empty series one empty chunk, as Redis does.
func writeChunks(w *resp.Writer, chunks []series.Chunk) {
	if len(chunks) == 0 {
		chunks = []series.Chunk{{First: series.Sample{Time: -1}, State: series.State{Time: -1}}}
	}
	w.Array(len(chunks))
	for i := range chunks {
		c := &chunks[i]
		w.Map(5)
		writeFigure(w, "startTimestamp", c.First.Time)
		writeFigure(w, "endTimestamp", c.Time)
		writeFigure(w, "samples", int64(c.Count))
		writeFigure(w, "size", int64(len(c.Data)))
		w.Simple("bytesPerSample")
		w.Double(float64(len(c.Data)) / float64(max(c.Count, 1)))
	}
}

// maxRangeJobs bounds the long ranges of one event loop, each of which has a clone and a growing reply.
const maxRangeJobs = 4

func (o Options) readRange(reverse bool) func(*command.Ctx) {
	return func(c *command.Ctx) {
		e, found := c.Read(c.Argv[1])
		s, err := seriesIn(e, found)
		j := &rangeJob{query: series.Query{Reverse: reverse}}
		if fail(c, err) || fail(c, parseRange(&j.query, c.Argv[2:])) {
			return
		}
		j.object = e.Object()
		latest, exists, err := o.openBucket(c, s)
		if fail(c, err) {
			return
		}
		j.reader.Begin(s, &j.query)
		if exists {
			j.reader.Include(latest)
		}
		c.RunJob(j, command.JobOptions{Limit: maxRangeJobs})
	}
}

// rangeJob is the command.Job of TS.RANGE. The client's event loop owns it.
type rangeJob struct {
	query    series.Query
	reader   series.Reader
	object   value.Object // a clone once detached
	detached bool
	rows     int
	err      resp.Error
}

func (j *rangeJob) Step(_ *store.Txn, body *resp.Writer) int {
	done, err := j.reader.Step()
	if err != nil {
		j.err = errorOf(err)
		body.Truncate(0)
		return command.JobDone
	}
	width := j.query.Width()
	for i, time := range j.reader.Times {
		writeRow(body, time, j.reader.Values[i*width:][:width]...)
	}
	j.rows += len(j.reader.Times)
	if done {
		return command.JobDone
	}
	return command.JobUnlocked
}

func (j *rangeJob) Detach(*store.Txn) bool {
	j.object, j.detached = j.object.Clone(), true
	j.reader.Series = value.SeriesOf(j.object)
	return true
}

func (j *rangeJob) Bytes() int64 {
	if !j.detached {
		return 0
	}
	return value.SeriesOf(j.object).HeapBytes()
}

func (j *rangeJob) Reply(c *command.Ctx) {
	if !fail(c, j.err) {
		c.Out.Array(j.rows)
	}
}

func (j *rangeJob) Close() {
	j.reader.Close()
	if j.detached {
		value.Release(j.object)
	}
}
