//go:build integration

package deploy

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// ledger writes distinct keys and remembers those that the cluster acknowledged. The test's goroutine owns it.
type ledger struct {
	connect func() redis.UniversalClient
	next    int
	acked   []string
}

func valueOf(key string) string { return strings.Repeat(key, 20) }

func (l *ledger) newKey() string {
	l.next++
	return "key:" + strconv.Itoa(l.next)
}

func (l *ledger) fill(t *testing.T, count int) {
	client := l.connect()
	defer func() { _ = client.Close() }()
	_, err := client.Pipelined(t.Context(), func(p redis.Pipeliner) error {
		for range count {
			key := l.newKey()
			p.Set(t.Context(), key, valueOf(key), 0)
			l.acked = append(l.acked, key)
		}
		return nil
	})
	require.NoError(t, err)
}

// writeDuring writes before, throughout and after step, which must not use the ledger.
func (l *ledger) writeDuring(t *testing.T, step func()) {
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	var acked atomic.Int64
	writer.Go(func() {
		client := l.connect()
		defer func() { _ = client.Close() }()
		failed, longest, last := map[string]int{}, time.Duration(0), time.Now()
		for pace := time.Tick(2 * time.Millisecond); ctx.Err() == nil; <-pace {
			key := l.newKey()
			if err := client.Set(ctx, key, valueOf(key), 0).Err(); err == nil {
				l.acked = append(l.acked, key)
				acked.Add(1)
				longest, last = max(longest, time.Since(last)), time.Now()
			} else if ctx.Err() == nil {
				failed[err.Error()]++
			}
		}
		t.Logf("%d writes acknowledged; longest gap %v; errors: %v", acked.Load(), longest.Round(time.Millisecond), failed)
	})
	progress := func() {
		goal := acked.Load() + 100
		await(t, "writes are acknowledged", func() bool { return acked.Load() >= goal })
	}
	progress()
	step()
	progress()
}

// verify requires every acknowledged key.
func (l *ledger) verify(t *testing.T) {
	client := l.connect()
	defer func() { _ = client.Close() }()
	var lost []string
	for keys := range slices.Chunk(l.acked, 1000) {
		p := client.Pipeline()
		var values []*redis.StringCmd
		for _, key := range keys {
			values = append(values, p.Get(t.Context(), key))
		}
		_, _ = p.Exec(t.Context()) // each command has its own error
		for i, v := range values {
			if v.Err() != redis.Nil {
				require.NoError(t, v.Err())
			}
			if v.Val() != valueOf(keys[i]) {
				lost = append(lost, keys[i])
			}
		}
	}
	require.Zero(t, len(lost), "lost keys, of %d: %v", len(l.acked), lost[:min(len(lost), 10)])
}
