package logging

import (
	"log/syslog"
	"sync"

	"go.uber.org/zap/zapcore"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// syslogWriter writes to syslog. A failed connection is retried on the next line.
type syslogWriter struct {
	dial func() (*syslog.Writer, error)

	mu sync.Mutex
	w  *syslog.Writer // nil until the logger has answered; guarded by mu
}

// syslogFacilities are the values of the directive syslog-facility.
var syslogFacilities = [...]syslog.Priority{
	syslog.LOG_USER, syslog.LOG_LOCAL0, syslog.LOG_LOCAL1, syslog.LOG_LOCAL2, syslog.LOG_LOCAL3,
	syslog.LOG_LOCAL4, syslog.LOG_LOCAL5, syslog.LOG_LOCAL6, syslog.LOG_LOCAL7,
}

// newSyslog logs to the given socket, or to the system's default if network is empty.
func newSyslog(v *config.Values, level zapcore.LevelEnabler, network, path string) *sink {
	facility, ident := syslogFacilities[v.SyslogFacility], v.SyslogIdent
	w := &syslogWriter{dial: func() (*syslog.Writer, error) { return syslog.Dial(network, path, facility, ident) }}
	return &sink{LevelEnabler: level, write: w.write, encode: func(e zapcore.Entry, _ []zapcore.Field) []byte { return []byte(e.Message) }}
}

func (c *syslogWriter) write(l line) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.w == nil {
		w, err := c.dial()
		if err != nil {
			return nil // the log itself has the line; syslog(3) is as silent
		}
		c.w = w
	}
	switch levelSign(l.level) {
	case '.':
		return c.w.Debug(string(l.text))
	case '-':
		return c.w.Info(string(l.text))
	case '*':
		return c.w.Notice(string(l.text))
	}
	return c.w.Warning(string(l.text))
}
