package cli

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/resp"
)

// sample sends a command at intervals until visit reports that it is done. After the first reply it outlasts lost connections and
// error replies, such as those of a restart, and reports each outage once.
func (s *Session) sample(ctx context.Context, name string, interval time.Duration, visit func(resp.Value, time.Duration) (done bool, _ error)) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for first, failing := true, false; ; first = false {
		var reply resp.Value
		err := s.connect(ctx)
		start := time.Now()
		if err == nil {
			reply, err = s.query(ctx, name)
		}
		switch {
		case err == nil:
			if done, err := visit(reply, time.Since(start)); done || err != nil {
				return err
			}
		case first:
			return err
		case !failing:
			fmt.Fprintf(s.errOut, "%v; retrying\n", err)
		}
		failing = err != nil
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// period returns the interval of the options, by default one second.
func (s *Session) period() time.Duration { return cmp.Or(max(s.opts.Interval, 0), time.Second) }

// Latency prints the minimum, maximum and mean round-trip time in milliseconds, and the number of samples. In the standard format it
// updates one line until ctx ends. In the others it prints once, after one period.
func (s *Session) Latency(ctx context.Context) error {
	const betweenPings, timeout = 10 * time.Millisecond, time.Minute
	live, format := s.opts.Style.Format == Standard, "%d %d %.2f %d\n"
	switch s.opts.Style.Format {
	case Standard:
		format = "\x1b[0G\x1b[2Kmin: %d, max: %d, avg: %.2f (%d samples)"
	case CSV:
		format = "%d,%d,%.2f,%d\n"
	case JSON, QuotedJSON:
		format = `{"min": %d, "max": %d, "avg": %.2f, "count": %d}` + "\n"
	case Raw:
	}
	end := time.Now().Add(s.period())
	if !live { // a script must not wait indefinitely for a server that has stopped
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, end.Add(timeout))
		defer cancel()
	}
	var least, most, total, n int64 = math.MaxInt64, 0, 0, 0
	return s.sample(ctx, "PING", betweenPings, func(_ resp.Value, took time.Duration) (bool, error) {
		least, most, total, n = min(least, took.Milliseconds()), max(most, took.Milliseconds()), total+took.Microseconds(), n+1
		if !live && time.Now().Before(end) {
			return false, nil
		}
		return !live, s.write(fmt.Appendf(nil, format, least, most, ratio(total, 1000*n), n))
	})
}

const statHeader = "------- data ------ --------------------- load -------------------- - child -\n" +
	"keys       mem      clients blocked requests            connections          \n"

// Stat prints a line of figures from INFO once per period, until ctx ends.
func (s *Session) Stat(ctx context.Context) error {
	const linesPerHeader = 20
	var lines, previous int64
	return s.sample(ctx, "INFO", s.period(), func(reply resp.Value, _ time.Duration) (bool, error) {
		info := resp.ParseInfo(reply.Text())
		keys := countKeys(info)
		requests, _ := strconv.ParseInt(info["total_commands_processed"], 10, 64) // 0 if the server omits it
		if lines == 0 || requests < previous {
			previous = requests
		}
		var out []byte
		if lines%linesPerHeader == 0 {
			out = []byte(statHeader)
		}
		out = fmt.Appendf(out, "%-10d %-8s %-7s %-7s %-19s %-12s%s\n", keys, info["used_memory_human"], info["connected_clients"],
			info["blocked_clients"], fmt.Sprintf("%d (+%d)", requests, requests-previous), info["total_connections_received"], backgroundWork(info))
		lines, previous = lines+1, requests
		return false, s.write(out)
	})
}

// countKeys returns the number of keys in all databases, given the fields of INFO.
func countKeys(info map[string]string) (keys int64) {
	for name, value := range info {
		var db, n int64
		if _, err := fmt.Sscanf(name+":"+value, "db%d:keys=%d", &db, &n); err == nil {
			keys += n
		}
	}
	return keys
}

func backgroundWork(info map[string]string) string {
	var active []string
	for _, w := range [][2]string{{"rdb_bgsave_in_progress", "SAVE"}, {"aof_rewrite_in_progress", "AOF"}, {"loading", "LOAD"}} {
		if info[w[0]] == "1" {
			active = append(active, w[1])
		}
	}
	return strings.Join(active, "+")
}
