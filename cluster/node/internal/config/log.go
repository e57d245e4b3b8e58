package config

// LogFormat is the value of log-format.
type LogFormat uint8

// Values of LogFormat.
const (
	LogLegacy LogFormat = iota
	LogLogfmt
	LogJSON
)

var logFormatNames = []named[LogFormat]{{"legacy", LogLegacy}, {"logfmt", LogLogfmt}, {"json", LogJSON}}

// LogTimestampFormat is the value of log-timestamp-format.
type LogTimestampFormat uint8

// Values of LogTimestampFormat.
const (
	TimestampLegacy LogTimestampFormat = iota
	TimestampISO8601
	TimestampMilliseconds
)

var logTimestampNames = []named[LogTimestampFormat]{
	{"legacy", TimestampLegacy}, {"iso8601", TimestampISO8601}, {"milliseconds", TimestampMilliseconds},
}
