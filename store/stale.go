package store

// staleSamples is the number of keys that StaleKeys examines per stripe and database.
const staleSamples = 8

// StaleKeys counts the keys with an expiry time in the stripes held, and estimates from a sample how many
// of them have expired but are not deleted yet.
func (t *Txn) StaleKeys() (stale, volatile int64) {
	t.eachStripe(func(st *stripe) {
		for db := range t.s.databases {
			p := st.parts[t.s.spaces[db].Load()].Load()
			if p == nil {
				continue
			}
			n := p.volatile()
			volatile += n
			if n == 0 || st.nextExpire.Load() >= t.now {
				continue
			}
			sample := st.sample(nil, int(min(n, staleSamples)), t.s.tablesOf(p), true, int(p.keys()), nil)
			var expired int64
			for _, b := range sample {
				if t.expired(b) {
					expired++
				}
			}
			stale += n * expired / int64(max(len(sample), 1))
		}
	})
	return stale, volatile
}
