package logging

import (
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// The values of the loglevel directive, for Emit.
const (
	Debug   = levelDebug
	Verbose = levelVerbose
	Notice  = levelNotice
	Warning = levelWarning
)

// Info logs at the notice level. Each {key} in the template, which must be a constant, is replaced by
// the value of that field. The legacy format and syslog show only the resulting message, so the template
// should name every field that a reader needs.
func (l *Log) Info(template string, fields ...zap.Field) { l.templated(Notice, template, fields) }

// Warn is Info at the warning level.
func (l *Log) Warn(template string, fields ...zap.Field) { l.templated(Warning, template, fields) }

// Detail is Info at the verbose level.
func (l *Log) Detail(template string, fields ...zap.Field) { l.templated(Verbose, template, fields) }

func (l *Log) templated(level zapcore.Level, template string, fields []zap.Field) {
	if l.Enabled(level) {
		l.Emit(level, expand(template, fields), fields...)
	}
}

// Emit logs a finished message, which may contain user text, as one line.
func (l *Log) Emit(level zapcore.Level, message string, fields ...zap.Field) {
	if l.Enabled(level) {
		// The copy keeps the caller's fields on its stack when the level is disabled.
		l.z.Log(level, escape(message), append([]zap.Field(nil), fields...)...)
	}
}

// Enabled reports whether messages of the level are logged.
func (l *Log) Enabled(level zapcore.Level) bool { return l.level.Enabled(level) }
