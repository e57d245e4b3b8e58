package tracking

// Abandon invalidates the keys that match, whether or not they exist, because the server will no longer see their changes. The
// table does not know what a broadcasting client has cached, so such a client is told that all keys have changed.
func (t *Table) Abandon(match func(key string) bool) {
	type entry struct {
		key     string
		readers *Readers
	}
	var taken []entry
	for i := range t.stripes {
		st := &t.stripes[i]
		taken = taken[:0]
		st.mu.Lock()
		for key, r := range st.keys.Entries {
			if match(key) {
				taken = append(taken, entry{key, r})
			}
		}
		for _, e := range taken {
			t.take(i, e.key, e.readers)
		}
		st.mu.Unlock()
		for _, e := range taken {
			t.tell(nil, []byte(e.key), e.readers.all, nil)
		}
	}
	t.prefixes.Lock()
	defer t.prefixes.Unlock()
	for c := range t.prefixes.byClient {
		if to := c.receiver(); to != nil {
			t.send(nil, to, to.Tracks(), newMessage(nil))
		}
	}
}
