package persist

import "context"

// Background is BGSAVE: it returns once the cut is made, the file is written by goroutines of
// the Saver. With schedule, a save that a rewrite of the append-only file is in the way of is
// done after it, and scheduled is true. REQUIRES: the caller has no Txn open.
func (p *Saver) Background(schedule bool) (scheduled bool, err error) {
	return p.background(context.Background(), schedule)
}
