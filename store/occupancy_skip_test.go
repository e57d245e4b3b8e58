package store

import (
	"math/rand/v2"
	"testing"

	"github.com/sextantdb/sextant/store/slot"
)

func TestNextOccupiedMatchesASet(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 20 {
		s, err := New(Options{Databases: 1})
		if err != nil {
			t.Fatal(err)
		}
		var set slot.Set
		for range r.IntN(40) {
			sl := slot.Slot(r.IntN(slot.Count))
			set.Add(sl)
			s.occupancyOf(0).add(sl)
		}
		for from, want := slot.Count-1, slot.Count; from >= 0; from-- {
			if set.Has(slot.Slot(from)) {
				want = from
			}
			if got := s.nextOccupied(0, from, nil); got != want {
				t.Fatalf("from slot %d: got %d, want %d", from, got, want)
			}
		}
		s.Close()
	}
}
