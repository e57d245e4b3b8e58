package lua

// scriptLRU is a list of evictable scripts in the order of their last use. It is guarded by Engine.mu. Call reset before the first use.
type scriptLRU struct {
	ring  Script // ring.next was used last
	count int
	bytes int64 // of their source
}

func (l *scriptLRU) reset() {
	l.ring.prev, l.ring.next = &l.ring, &l.ring
	l.count, l.bytes = 0, 0
}

// push adds s as the script that was used last.
func (l *scriptLRU) push(s *Script) {
	s.lru, s.prev, s.next = l, &l.ring, l.ring.next
	s.next.prev = s
	l.ring.next = s
	l.count++
	l.bytes += s.bytes()
}

func (l *scriptLRU) remove(s *Script) {
	s.prev.next, s.next.prev = s.next, s.prev
	s.lru, s.prev, s.next = nil, nil, nil
	l.count--
	l.bytes -= s.bytes()
}

func (l *scriptLRU) oldest() *Script { return l.ring.prev }
