package stream

// ordered is a copy-on-write map with sorted 128-bit keys. Its memory counts towards the Stream that its mutators receive.
type ordered[V any] struct{ index[pair[V]] }

type pair[V any] struct {
	k ID
	v V
}

func (p pair[V]) key() ID { return p.k }

func (m *ordered[V]) get(k ID) (v V, ok bool) {
	at, ok := m.seek(k)
	if ok {
		v = m.at(at).v
	}
	return v, ok
}

func (m *ordered[V]) put(s *Stream, k ID, v V) {
	if at, ok := m.seek(k); ok {
		m.set(s.gen, at, pair[V]{k, v}, s.onHeap())
	} else {
		m.insert(s.gen, pair[V]{k, v}, s.onHeap())
	}
}

func (m *ordered[V]) delete(s *Stream, k ID) {
	if at, ok := m.seek(k); ok {
		m.remove(s.gen, at, s.onHeap())
	}
}

// ascend visits the pairs from the key from on, until visit returns false. visit must not change m.
func (m *ordered[V]) ascend(from ID, visit func(ID, V) bool) {
	for at, _ := m.seek(from); m.ok(at); at = m.next(at) {
		if p := m.at(at); !visit(p.k, p.v) {
			return
		}
	}
}
