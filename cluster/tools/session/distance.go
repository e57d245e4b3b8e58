package session

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// roundTrip measures the distance to the node. It takes the best of three attempts, because the node may be busy.
func (r *Remote) roundTrip(ctx context.Context) (time.Duration, error) {
	best := QueryTimeout
	for range 3 {
		began := time.Now()
		if _, err := r.Exchange(ctx, QueryTimeout, []string{"PING"}); err != nil {
			return 0, err
		}
		best = min(best, time.Since(began))
	}
	return best, nil
}

// DistanceError says that the round trips of a write pause use up --max-pause.
type DistanceError struct {
	RoundTrip time.Duration
	Trips     int
}

// Needed is the time of all the round trips.
func (e DistanceError) Needed() time.Duration { return time.Duration(e.Trips) * e.RoundTrip }

func (e DistanceError) Error() string {
	return fmt.Sprintf("a round trip to the nodes takes %v, and the pause needs about %d; run the tool closer to them, or pass --max-pause %v",
		e.RoundTrip.Round(time.Millisecond), e.Trips, (2 * e.Needed()).Round(time.Millisecond))
}

// MeasureDistance returns the longest round trip to the nodes that answer.
func MeasureDistance(ctx context.Context, rs []*Remote, trips int) DistanceError {
	times := make([]time.Duration, len(rs)+1)
	_ = OnAll(rs, func(i int, r *Remote) (err error) { // the caller's next command reports a failure
		times[i], err = r.roundTrip(ctx)
		return err
	})
	return DistanceError{slices.Max(times), trips}
}
