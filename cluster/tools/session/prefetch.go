package session

import (
	"context"
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp"
)

type prefetched struct {
	argv  []string
	reply resp.Value
}

// Prefetch runs commands in one round trip. The following calls get their replies, for as long as they ask for the same commands in the
// same order. Any other command discards the rest, so the node has run the commands in the order that the caller sees.
// The caller must defer DiscardPrefetched, or a later call could get an old reply.
func (r *Remote) Prefetch(ctx context.Context, timeout time.Duration, commands ...[]string) error {
	r.DiscardPrefetched()
	replies, err := r.Exchange(ctx, timeout, commands...)
	if err != nil {
		return err
	}
	for i, reply := range replies {
		r.prefetched = append(r.prefetched, prefetched{commands[i], reply})
	}
	return nil
}

// DiscardPrefetched ends a Prefetch.
func (r *Remote) DiscardPrefetched() { r.prefetched = nil }

func (r *Remote) takePrefetched(commands [][]string) (reply resp.Value, ok bool) {
	if len(r.prefetched) == 0 || len(commands) != 1 || !slices.Equal(commands[0], r.prefetched[0].argv) {
		r.DiscardPrefetched()
		return reply, false
	}
	reply, r.prefetched = r.prefetched[0].reply, r.prefetched[1:]
	return reply, true
}
