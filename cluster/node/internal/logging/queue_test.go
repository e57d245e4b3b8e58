package logging

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// gatedWriter blocks until open is closed.
type gatedWriter struct {
	open chan struct{}
	got  bytes.Buffer
}

func (w *gatedWriter) Write(b []byte) (int, error) {
	<-w.open
	return w.got.Write(b)
}

func drain(l *Log) { l.core.queue.flush(time.Now().Add(time.Minute)) }

func TestBlockedDestinationDropsAndReports(t *testing.T) {
	t.Parallel()
	out := &gatedWriter{open: make(chan struct{})}
	log, err := Open(&config.Values{LogFormat: config.LogJSON}, out)
	require.NoError(t, err)
	const writers, each = 4, 1000
	padding := strings.Repeat("x", 2000)
	var wg sync.WaitGroup
	for writer := range writers {
		wg.Add(1)
		go func() {
			defer wg.Done()
			for i := range each {
				log.Warn("line", zap.Int("writer", writer), zap.Int("seq", i+1), zap.String("padding", padding))
			}
		}()
	}
	wg.Wait()
	log.KeepCrashes(true) // CONFIG SET must not wait for the destination either
	log.Flush()           // nor may the exit
	require.Positive(t, log.Dropped())

	close(out.open)
	drain(log)
	require.LessOrEqual(t, out.got.Len(), queueBytes)
	var written, reported int64
	var last [writers]int64
	for text := range bytes.Lines(out.got.Bytes()) {
		var entry struct{ Writer, Seq, Lines int64 }
		require.NoError(t, json.Unmarshal(text, &entry))
		reported += entry.Lines
		if entry.Lines == 0 {
			require.Greater(t, entry.Seq, last[entry.Writer])
			last[entry.Writer] = entry.Seq
			written++
		}
	}
	require.Equal(t, log.Dropped(), reported)
	require.EqualValues(t, writers*each, written+reported)
}

func TestFailedWritesAreReportedAfterRecovery(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "log")
	log, err := Open(&config.Values{LogFile: file}, nil)
	require.NoError(t, err)
	require.NoError(t, os.RemoveAll(dir))
	log.Warn("one")
	log.Warn("two")
	drain(log)
	require.NoError(t, os.Mkdir(dir, 0o755))
	log.Warn("three")
	drain(log)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Regexp(t, `^.* # Dropped 2 log lines .*\n.* # three\n$`, string(text))
	require.EqualValues(t, 2, log.Dropped())
}

func TestFormats(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		format     config.LogFormat
		timestamps config.LogTimestampFormat
		want       string
	}{
		{config.LogLegacy, config.TimestampLegacy, `%d:S \d\d \w{3} \d{4} [\d:.]{12} \Q# Port 7: "{port}"\nx\E`},
		{config.LogLogfmt, config.TimestampMilliseconds,
			`pid=%d role=replica timestamp=\d{13} \Qlevel=warning message="Port 7: \"{port}\"\\nx" port=7 error="\"{port}\"\nx"\E`},
		{config.LogJSON, config.TimestampISO8601, `{"pid":%d,"role":"replica","timestamp":"[\d-]{10}T[\d:.]{12}[+-]\d\d:\d\d",` +
			`\Q"level":"warning","message":"Port 7: \"{port}\"\\nx","port":7,"error":"\"{port}\"\nx"}\E`},
	} {
		var out bytes.Buffer
		log := New(&out, "", "notice", false)
		log.SetFormat(Format{c.format, c.timestamps})
		log.SetReplica(true)
		log.Detail("below the level")
		log.Warn("Port {port}: {error}", zap.Int("port", 7), zap.Error(errors.New("\"{port}\"\nx")), zap.Skip())
		require.Regexp(t, "^"+fmt.Sprintf(c.want, os.Getpid())+"\n$", out.String())
	}
}
