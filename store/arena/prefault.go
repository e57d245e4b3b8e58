package arena

import (
	"os"
)

// A page that is touched for the first time costs a fault: a quarter of a microsecond on a bare machine, up to 27 µs on
// some virtual ones, where a data set that grows spent more time in faults than in anything else. Asking for several pages
// at once costs one call and then some 2 µs a page there.

// prefaultFrom is from how many slabs of its class on a new slab is prefaulted: a class that has grown that far fills it.
const prefaultFrom = 8

func prefault(addr uintptr, n int) {
	mask := uintptr(os.Getpagesize() - 1)
	from, to := addr&^mask, (addr+uintptr(n)+mask)&^mask
	populate(from, int(to-from))
}
