package admin

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/resp"
)

func TestDeadlineDuringAPollKeepsTheReason(t *testing.T) {
	s := &session{}
	healthy, lagging := &remote{addr: "healthy"}, &remote{addr: "lagging"}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	polls := 0
	s.Progress = func(string, int, int) { polls++ }
	err := s.await(ctx, "joining", []*remote{healthy, lagging}, func(_ context.Context, r *remote) error {
		switch {
		case polls > 0:
			cancel()
			return context.DeadlineExceeded
		case r == lagging:
			return errors.New("the reason")
		}
		return nil
	})
	assert.EqualError(t, err, "timed out while joining: lagging: the reason")

	err = s.await(ctx, "joining", []*remote{lagging}, func(context.Context, *remote) error { return context.DeadlineExceeded })
	assert.EqualError(t, err, "timed out while joining: lagging: timed out")
}

func TestDeadlineDuringARetryKeepsTheReason(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	tries := 0
	err := new(remote).retryWhileBusy(ctx, time.Hour, func() error {
		if tries++; tries == 1 {
			return resp.ErrLoading
		}
		cancel()
		return context.DeadlineExceeded
	})
	assert.ErrorIs(t, err, resp.ErrLoading)
}
