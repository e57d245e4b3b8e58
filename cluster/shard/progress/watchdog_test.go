package progress

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWatchdog(t *testing.T) {
	for name, c := range map[string]struct {
		sample func(now int64) LinkSample
		want   []int64
	}{
		"idle primary":         {func(int64) LinkSample { return LinkSample{} }, nil},
		"slow large value":     {func(now int64) LinkSample { return LinkSample{true, now / 4, 0} }, nil},
		"write after idleness": {func(now int64) LinkSample { return LinkSample{Starved: now >= 30} }, []int64{35}},
		"busy primary":         {func(int64) LinkSample { return LinkSample{Starved: true} }, []int64{5, 15, 35}},
		"second outage":        {func(now int64) LinkSample { return LinkSample{true, 0, now / 30} }, []int64{5, 15, 35}},
		"repeated outages":     {func(now int64) LinkSample { return LinkSample{true, 0, now / 10} }, []int64{5, 15, 25, 35}},
	} {
		var w Watchdog
		var got []int64
		for now := range int64(40) {
			if w.Expired(c.sample(now), now, 5) {
				got = append(got, now)
			}
		}
		assert.Equal(t, c.want, got, name)
	}
}
