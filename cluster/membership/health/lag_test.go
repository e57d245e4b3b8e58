package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestLagMeter(t *testing.T) {
	for name, c := range map[string]struct {
		offsets func(second int64) (own, replica int64)
		want    time.Duration
	}{
		"idle":             {func(int64) (int64, int64) { return 7, 7 }, 0},
		"busy":             {func(s int64) (int64, int64) { return s << 30, (s - 3) << 30 }, 0},
		"far behind":       {func(s int64) (int64, int64) { return s, s - 9 }, 94 * time.Second},
		"one missed write": {func(s int64) (int64, int64) { return s / 90, 0 }, 4 * time.Second},
		"caught up":        {func(s int64) (int64, int64) { return s, s / 99 * s }, 0},
	} {
		var m LagMeter
		var got time.Duration
		for s := range int64(101) {
			own, replica := c.offsets(s)
			got = m.Sample(own, replica, 5*time.Second, time.Unix(s, 0))
		}
		assert.Equal(t, c.want, got, name)
		assert.Less(t, len(m.unapplied), 10, name)
	}
}

func TestOnlyThePrimaryOfLaggingReplicasIsUnsafeToStop(t *testing.T) {
	c := sixNodes(map[string]string{"p1": FieldReplicasBehind + "=1"})
	v := Assess(c)
	assert.Equal(t, StateDegraded, v.State)
	for _, stop := range v.Tolerance.Stop {
		assert.Equal(t, stop.Name != "p1:1", stop.OK, stop.Name)
	}
}
