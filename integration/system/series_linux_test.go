//go:build integration

package system

import (
	"fmt"

	"github.com/sextantdb/sextant/integration/proc"
)

// addSample appends the value 1 to a time series, whose rule sums buckets of three.
const addSample = `
	if redis.call('EXISTS', KEYS[1]) == 0 then
		redis.call('TS.CREATE', KEYS[1], 'CHUNK_SIZE', 48)
		redis.call('TS.CREATE', KEYS[2])
		redis.call('TS.CREATERULE', KEYS[1], KEYS[2], 'AGGREGATION', 'sum', 3)
	end
	return redis.call('TS.ADD', KEYS[1], (redis.call('TS.GET', KEYS[1])[1] or 0) + 1, 1)`

func (l *lane) series() (source, destination string) { return l.tag + "samples", l.tag + "sums" }

func seriesLanes(w *world) []*lane { return w.movableLanes()[:1] }

func writeSample(_ *world, l *lane) *request {
	source, destination := l.series()
	return &request{lanes: []*lane{l}, commands: [][]string{{"EVAL", addSample, "2", source, destination}}}
}

// judgeSeries requires that the buckets have each sample that the source has kept, once.
func judgeSeries(w *world, _ keySet) {
	for _, l := range seriesLanes(w) {
		source, destination := l.series()
		total := func(key string) string {
			return proc.Text(w.awaitPrimary(l).Reply("TS.RANGE", key, "-", "+", "LATEST", "AGGREGATION", "sum", 1<<40))
		}
		w.within(w.recoveryLimit(), fmt.Sprint("the buckets of ", destination, " add up to their source"), func() bool {
			return total(source) == total(destination)
		})
	}
}
