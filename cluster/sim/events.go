package sim

import "github.com/sextantdb/sextant/cluster/core"

type event struct {
	at  core.Mono
	seq uint64
	f   func()
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// events is a binary heap with the earliest event first. container/heap would allocate twice for each event.
type events []event

func (q *events) push(e event) {
	*q = append(*q, e)
	h, i := *q, len(*q)-1
	for ; i > 0 && e.before(&h[(i-1)/2]); i = (i - 1) / 2 {
		h[i] = h[(i-1)/2]
	}
	h[i] = e
}

func (q *events) pop() event {
	h, n := *q, len(*q)-1
	first, last, i := h[0], h[n], 0
	for child := 1; child < n; child = 2*i + 1 {
		if child+1 < n && h[child+1].before(&h[child]) {
			child++
		}
		if last.before(&h[child]) {
			break
		}
		h[i], i = h[child], child
	}
	h[i] = last
	h[n] = event{}
	*q = h[:n]
	return first
}
