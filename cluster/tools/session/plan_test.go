package session

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/resp"
)

func TestDeadlineDuringAPollKeepsTheReason(t *testing.T) {
	s := &Session{}
	healthy, lagging := &Remote{Addr: "healthy"}, &Remote{Addr: "lagging"}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	polls := 0
	s.Progress = func(string, int, int) { polls++ }
	err := s.Await(ctx, "joining", []*Remote{healthy, lagging}, func(_ context.Context, r *Remote) error {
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

	err = s.Await(ctx, "joining", []*Remote{lagging}, func(context.Context, *Remote) error { return context.DeadlineExceeded })
	assert.EqualError(t, err, "timed out while joining: lagging: timed out")
}

func TestDeadlineDuringARetryKeepsTheReason(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	tries := 0
	err := new(Remote).RetryWhileBusy(ctx, time.Hour, func() error {
		tries++
		if tries == 1 {
			return resp.ErrLoading
		}
		cancel()
		return context.DeadlineExceeded
	})
	assert.ErrorIs(t, err, resp.ErrLoading)
}
