package endpoint

// fifo is a queue in a ring whose size is a power of two.
type fifo[T any] struct {
	ring    []T
	head, n int
}

func (q *fifo[T]) len() int { return q.n }

func (q *fifo[T]) at(i int) T { return q.ring[(q.head+i)&(len(q.ring)-1)] }

func (q *fifo[T]) push(v T) {
	if q.n == len(q.ring) {
		ring := make([]T, max(2*q.n, 2))
		for i := range q.n {
			ring[i] = q.at(i)
		}
		q.ring, q.head = ring, 0
	}
	q.ring[(q.head+q.n)&(len(q.ring)-1)] = v
	q.n++
}

func (q *fifo[T]) pushFront(v T) {
	var zero T
	q.push(zero) // makes room
	q.head = (q.head - 1) & (len(q.ring) - 1)
	q.ring[q.head] = v
}

func (q *fifo[T]) pop() T {
	var zero T
	v := q.ring[q.head]
	q.ring[q.head] = zero
	q.head, q.n = (q.head+1)&(len(q.ring)-1), q.n-1
	return v
}
