package value

// expiryTree finds the chunks of a table that have expired items. It is a tournament tree over the directory: with n places,
// element n+i is the earliest expiry time in the chunk at place i, and element j is the earlier of elements 2j and 2j+1.
// 0 means no expiry.
type expiryTree []int64

// earlier is the earlier of two expiry times, where 0 means never.
func earlier(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

func expired(at, now int64) bool { return at != 0 && at < now }

// newExpiryTree builds the tree for n places.
func newExpiryTree(n int, at func(place int) int64) *expiryTree {
	x := make(expiryTree, 2*n)
	for i := range n {
		x[n+i] = at(i)
	}
	for j := n - 1; j > 0; j-- {
		x[j] = earlier(x[2*j], x[2*j+1])
	}
	return &x
}

func (x expiryTree) get(place int) int64 { return x[len(x)/2+place] }

func (x expiryTree) set(place int, at int64) {
	for j := len(x)/2 + place; j > 0 && x[j] != at; j /= 2 {
		x[j] = at
		at = earlier(at, x[j^1])
	}
}

// due returns the first place at or after from whose chunk has an expired item, or -1.
func (x expiryTree) due(from int, now int64) int {
	n := len(x) / 2
	if from >= n {
		return -1
	}
	j := n + from
	for ; !expired(x[j], now); j++ {
		for ; j&1 == 1; j /= 2 {
			if j == 1 {
				return -1
			}
		}
	}
	for j < n {
		j *= 2
		if !expired(x[j], now) {
			j++
		}
	}
	return j - n
}

// firstTime is the earliest expiry time of an item, or 0.
func (t *table) firstTime() int64 {
	if t.times == nil {
		return 0
	}
	return (*t.times)[1]
}

// setTime sets the expiry time of key, 0 for never. REQUIRES: key exists.
func (t *table) setTime(key []byte, at int64) {
	h := hashOf(key)
	c := t.at(h)
	if i, _ := c.find(h, key); c.time(int(c.offs()[i])) != at {
		c = t.writable(c)
		t.setItemTime(&c, i, at)
		t.place(h, c)
	}
}

// putMember adds a member to a set if it is new, and sets its expiry time. It returns the previous time.
func (t *table) putMember(member []byte, at int64) (was int64, added bool) {
	h := hashOf(member)
	c := t.at(h)
	i, _ := c.find(h, member)
	if i < 0 {
		t.insert(h, c, member, nil, at)
		return 0, true
	}
	was = c.time(int(c.offs()[i]))
	if was != at {
		c = t.writable(c)
		t.setItemTime(&c, i, at)
		t.place(h, c)
	}
	return was, false
}

// removeDue removes at most limit items that expired before now, passing their keys to fn. more reports that some are left.
func (t *table) removeDue(now int64, limit int, fn func(key []byte)) (n int, more bool) {
	for n < limit && expired(t.firstTime(), now) {
		c := t.dir[t.times.due(0, now)]
		first, _ := c.str(int(c.offs()[0]))
		h := hashOf(first)
		c = t.writable(c)
		c.next = 0
		for i := int(c.n) - 1; i >= 0; i-- { // backwards, because the last item takes the number of a removed one
			off := int(c.offs()[i])
			if at := c.time(off); n == limit || !expired(at, now) {
				c.next = earlier(c.next, at)
				continue
			}
			key, _ := c.str(off)
			fn(key)
			t.cutItem(&c, i)
			n++
		}
		t.shrink(h, c)
	}
	return n, expired(t.firstTime(), now)
}

// countDue counts the items that expired before now. It reads only the chunks that have some. REQUIRES: firstTime() != 0.
func (t *table) countDue(now int64) (n int) {
	for place := t.times.due(0, now); place >= 0; {
		c := t.dir[place]
		for _, off := range c.offs() {
			if expired(c.time(int(off)), now) {
				n++
			}
		}
		place = t.times.due(place+t.places(c.depth), now)
	}
	return n
}
