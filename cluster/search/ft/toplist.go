package ft

// unlimited is a count that nothing reaches, and to which an offset can be added.
const unlimited = 1 << 60

// topList keeps the least items. Once it is full, it is a heap with the greatest item first.
type topList[T float64 | candidate | row] struct {
	items   []T
	limit   int
	compare func(a, b *T) int
}

func (t *topList[T]) full() bool { return len(t.items) == t.limit }

// offer reports whether it keeps the item. If that displaces another one, it swaps the two.
func (t *topList[T]) offer(item *T) bool {
	if !t.full() {
		t.items = append(t.items, *item)
		for i := len(t.items) / 2; t.full() && i >= 0; i-- {
			t.sink(i)
		}
		return true
	}
	if t.limit == 0 || t.compare(item, &t.items[0]) >= 0 {
		return false
	}
	*item, t.items[0] = t.items[0], *item
	t.sink(0)
	return true
}

func (t *topList[T]) sink(i int) {
	for child := 2*i + 1; child < len(t.items); i, child = child, 2*child+1 {
		if child+1 < len(t.items) && t.Less(child, child+1) {
			child++
		}
		if !t.Less(i, child) {
			return
		}
		t.Swap(i, child)
	}
}

func (t *topList[T]) Len() int           { return len(t.items) }
func (t *topList[T]) Less(i, j int) bool { return t.compare(&t.items[i], &t.items[j]) < 0 }
func (t *topList[T]) Swap(i, j int)      { t.items[i], t.items[j] = t.items[j], t.items[i] }
