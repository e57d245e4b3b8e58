package logging

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// layout encodes entries as log-format and log-timestamp-format specify. The leading keys of the
// structured formats are Valkey's.
type layout struct {
	format, timestamps atomic.Uint32 // config.LogFormat and config.LogTimestampFormat
	role               atomic.Int32  // a key of roleNames
}

var roleNames = map[rune]string{'M': "primary", 'S': "replica", 'X': "sentinel"}

// fieldEncoder has no keys of its own, so it writes only the fields it is given.
var fieldEncoder = zapcore.NewJSONEncoder(zapcore.EncoderConfig{EncodeDuration: zapcore.MillisDurationEncoder})

func (y *layout) encode(e zapcore.Entry, fields []zap.Field) []byte {
	format := config.LogFormat(y.format.Load())
	if format == config.LogLegacy {
		return fmt.Appendf(nil, "%d:%c %s %c %s\n", os.Getpid(), y.role.Load(), y.timestamp(e.Time), levelSign(e.Level), e.Message)
	}
	fields = append([]zap.Field{
		zap.Int("pid", os.Getpid()), zap.String("role", roleNames[y.role.Load()]), zap.String("timestamp", y.timestamp(e.Time)),
		zap.String("level", levelName(e.Level)), zap.String("message", e.Message),
	}, fields...)
	if format == config.LogLogfmt {
		return logfmt(fields)
	}
	buf, _ := fieldEncoder.EncodeEntry(zapcore.Entry{}, fields) // zap reports a field's error in the output
	defer buf.Free()
	return bytes.Clone(buf.Bytes())
}

func (y *layout) timestamp(t time.Time) string {
	switch config.LogTimestampFormat(y.timestamps.Load()) {
	case config.TimestampISO8601:
		return t.Format("2006-01-02T15:04:05.000-07:00")
	case config.TimestampMilliseconds:
		return strconv.FormatInt(t.UnixMilli(), 10)
	}
	return t.Format("02 Jan 2006 15:04:05.000")
}

func logfmt(fields []zap.Field) []byte {
	var b []byte
	for _, f := range fields {
		if f.Type == zapcore.SkipType {
			continue
		}
		text := fieldText(f)
		if quoted := strconv.Quote(text); text == "" || strings.ContainsAny(quoted, ` =\`) {
			text = quoted
		}
		b = fmt.Appendf(b, "%s=%s ", f.Key, text)
	}
	b[len(b)-1] = '\n'
	return b
}

func fieldText(f zap.Field) string {
	if f.Type == zapcore.StringType {
		return f.String
	}
	enc := zapcore.NewMapObjectEncoder()
	f.AddTo(enc)
	return fmt.Sprint(enc.Fields[f.Key])
}

// expand replaces each {key} in template with the value of that field, or with "none" if the field
// is absent, as zap.Error(nil) is. Values are not expanded again.
func expand(template string, fields []zap.Field) string {
	var b strings.Builder
	for {
		before, rest, _ := strings.Cut(template, "{")
		key, after, ok := strings.Cut(rest, "}")
		if !ok {
			return b.String() + template
		}
		value := "none"
		if i := slices.IndexFunc(fields, func(f zap.Field) bool { return f.Key == key }); i >= 0 {
			value = fieldText(fields[i])
		}
		b.WriteString(before)
		b.WriteString(value)
		template = after
	}
}
