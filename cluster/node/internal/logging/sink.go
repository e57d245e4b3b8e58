package logging

import (
	"slices"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// flushTimeout bounds how long a blocked destination can delay the exit of the process.
const flushTimeout = 2 * time.Second

// sink is the zapcore.Core of one destination. It is immutable once the log is shared.
type sink struct {
	zapcore.LevelEnabler
	fields []zap.Field
	encode func(zapcore.Entry, []zap.Field) []byte
	write  func(line) error
	queue  *queue // nil if writes are synchronous
}

func (s *sink) With(fields []zap.Field) zapcore.Core {
	next := *s
	next.fields = slices.Concat(s.fields, fields)
	return &next
}

func (s *sink) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if s.Enabled(e.Level) {
		return checked.AddCore(e, s)
	}
	return checked
}

func (s *sink) Write(e zapcore.Entry, fields []zap.Field) error {
	return s.send(line{e.Level, s.encode(e, slices.Concat(s.fields, fields))})
}

func (s *sink) send(l line) error {
	if s.queue == nil {
		return s.write(l)
	}
	s.queue.add(l)
	return nil
}

func (s *sink) Sync() error { return nil }

// enqueue puts a queue in front of s. Call it before the log is shared.
func (l *Log) enqueue(s *sink) *sink {
	s.queue = &queue{write: s.write, report: func(dropped int64) line {
		fields := []zap.Field{zap.String("event", "log-dropped"), zap.Int64("lines", dropped)}
		message := expand("Dropped {lines} log lines because the log destination was blocked or failing", fields)
		return line{levelWarning, s.encode(zapcore.Entry{Level: levelWarning, Time: time.Now(), Message: message}, fields)}
	}}
	l.queues = append(l.queues, s.queue)
	return s
}

// Flush waits up to two seconds for queued lines to be written. Call it before the process exits.
func (l *Log) Flush() {
	deadline := time.Now().Add(flushTimeout)
	for _, q := range l.queues {
		q.flush(deadline)
	}
}

// Dropped returns the number of lines that could not be written, summed over the destinations.
func (l *Log) Dropped() (lines int64) {
	for _, q := range l.queues {
		lines += q.dropped.Load()
	}
	return lines
}
