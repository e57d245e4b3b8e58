// Package replicas decides which copy of a shard serves a client of the reader port. A replica proves how recent and how complete its
// data is (Proof), an entry node judges the copies by their reports (Table), and Choose picks one. The package is pure. All times are
// on one monotonic clock.
package replicas

import "time"

// ReturnAfter is how long a preferred copy must have been fit before a connection returns to it. Each switch can take the
// connection's reads back in time.
const ReturnAfter = time.Minute

// None is the current copy of a connection that has not read from the shard yet.
const None = -1

// Copy is a node of a shard, as an entry node sees it.
type Copy struct {
	Own      bool // it is the entry node
	SameZone bool
	Primary  bool
	Fit      bool
	FitFor   time.Duration // how long Fit has been true
}

// rank orders the copies by preference, lowest first.
func (c Copy) rank() int {
	rank := 1
	if c.Own {
		return 0
	}
	if c.Primary {
		rank++
	}
	if !c.SameZone {
		rank += 2
	}
	return rank
}

// Choose returns the index of the copy that a connection reads from. current is its previous result, or None. serial is the
// connection's number, which spreads connections over equal copies. If no copy is fit, the result is None, and the
// connection must wait for the primary.
func Choose(all []Copy, current int, serial uint32) int {
	if current == None || !all[current].Fit {
		best, _ := pick(all, serial, 0)
		return best
	}
	best, home := pick(all, serial, ReturnAfter)
	if best == None {
		return current
	}
	if rank := all[best].rank(); rank < all[current].rank() || rank == all[current].rank() && home {
		return best
	}
	return current
}

// pick returns a copy of the best rank among those that have been fit for at least fitFor. home says that this serial number would also get
// that copy if all copies of the rank were fit.
func pick(all []Copy, serial uint32, fitFor time.Duration) (best int, home bool) {
	eligible := func(c Copy) bool { return c.Fit && c.FitFor >= fitFor }
	best = None
	for i, c := range all {
		if eligible(c) && (best == None || c.rank() < all[best].rank()) {
			best = i
		}
	}
	if best == None {
		return None, false
	}
	equals, usable := make([]int, 0, 8), make([]int, 0, 8)
	for i, c := range all {
		if c.rank() != all[best].rank() {
			continue
		}
		equals = append(equals, i)
		if eligible(c) {
			usable = append(usable, i)
		}
	}
	n := uint32(len(equals))
	if i := equals[serial%n]; eligible(all[i]) {
		return i, true
	}
	return usable[serial/n%uint32(len(usable))], false
}
