package suggest

// heap is a binary heap with the lowest order first. Unlike container/heap, it allocates nothing for an item.
type heap[T any] []heapItem[T]

type heapItem[T any] struct {
	value T
	order order
}

func (h *heap[T]) push(item heapItem[T]) {
	*h = append(*h, item)
	items, i := *h, len(*h)-1
	for ; i > 0 && item.order < items[(i-1)/2].order; i = (i - 1) / 2 {
		items[i] = items[(i-1)/2]
	}
	items[i] = item
}

// pop removes the first item, and leaves it just past the new end of the slice. REQUIRES: h is not empty.
func (h *heap[T]) pop() heapItem[T] {
	items, last := *h, len(*h)-1
	first := items[0]
	*h = items[:last]
	if last > 0 {
		h.replaceFirst(items[last])
	}
	items[last] = first
	return first
}

// replaceFirst is a pop and a push. REQUIRES: h is not empty.
func (h *heap[T]) replaceFirst(item heapItem[T]) {
	items, i := *h, 0
	for child := 1; child < len(items); child = 2*i + 1 {
		if child+1 < len(items) && items[child+1].order < items[child].order {
			child++
		}
		if item.order <= items[child].order {
			break
		}
		items[i], i = items[child], child
	}
	items[i] = item
}
