//go:build integration

package system

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// readers is the workload on the reader port.
const readers = "reads from any copy"

const (
	leaveFrozenCopy = 2 * time.Second
	// maxReaderLag is the limit of five seconds, and the time that the probes need to notice it.
	maxReaderLag = 8 * time.Second
)

func readerLanes(w *world) []*lane {
	if !w.endpoint {
		return nil
	}
	return w.movableLanes()[:1]
}

// readAnyCopy reads the keys of up to three acknowledged writes, of any lanes and any age.
func readAnyCopy(w *world, l *lane) *request {
	q, argv := &request{lanes: []*lane{l}, anyCopy: []*request{}}, []string{"MGET", l.tag}
	w.traffic.mu.Lock()
	defer w.traffic.mu.Unlock()
	for range min(len(w.traffic.requests), 3) {
		if write := *w.traffic.requests[rand.IntN(len(w.traffic.requests))]; len(write.keys) > 0 && write.outcome == acknowledged {
			q.anyCopy, argv = append(q.anyCopy, &write), append(argv, write.keys[0])
		}
	}
	q.commands = [][]string{argv}
	return q
}

// judgeReaders requires every key that has outlasted the round, unless its write was too recent for a fit replica.
func judgeReaders(w *world, data keySet) {
	wrong := findings{}
	for _, q := range w.traffic.history() {
		if q.anyCopy == nil || q.outcome != acknowledged || q.sent.Before(w.began) {
			continue
		}
		values := strings.Fields(strings.Trim(q.reply, "[]"))[1:]
		if len(values) != len(q.anyCopy) || slices.ContainsFunc(values, func(v string) bool { return v != "1" && v != "(nil)" }) {
			wrong.add("reads of a value that no client wrote", q)
			continue
		}
		for i, write := range q.anyCopy {
			due := w.strict || w.stalls.elapsed(write.done, q.sent) > maxReaderLag+w.timeout
			if values[i] == "(nil)" && due && data[write.keys[0]] && w.excuse(write, 0) == "" {
				wrong.add("reads on the reader port that missed a key", q)
			}
		}
	}
	wrong.report(w.fail)
}
