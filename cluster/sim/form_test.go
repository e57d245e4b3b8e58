//go:build integration

package sim

import "testing"

// Plans of formations that once broke something.
func TestFormationKept(t *testing.T) {
	eachKept(t, "testdata/forming/*.plan", func(file string, pl Plan) {
		pl.Tune = formParams
		if r := RunForming(pl, *simTrace); r.Violation != nil {
			t.Errorf("%s: %s", file, report(pl, r))
		}
	})
}

// A cluster forms while machines crash and the network breaks: there is one first voter set with
// one first map and one first record a shard, whoever founds it, and in the end there is one.
func TestFormation(t *testing.T) {
	n := seedCount(80, 20)
	for seed := *simSeed; seed < *simSeed+uint64(n); seed++ {
		pl := FormPlan(seed)
		if r := RunForming(pl, *simTrace); r.Violation != nil {
			t.Errorf("seed %d: %s", seed, report(pl, r))
		}
	}
}

// Founders stop in the middle of founding, and the others go on without them: what those have installed, or may have,
// is what there is. So it is when much else goes wrong.
func TestFounders(t *testing.T) {
	n := seedCount(80, 20)
	for seed := *simSeed; seed < *simSeed+uint64(n); seed++ {
		pl := FounderPlan(seed)
		if r := RunFounders(pl, *simTrace); r.Violation != nil {
			t.Errorf("seed %d: %s", seed, report(pl, r))
		}
		pl = FounderFormPlan(seed)
		if r := RunForming(pl, *simTrace); r.Violation != nil {
			t.Errorf("seed %d, and other faults: %s", seed, report(pl, r))
		}
	}
}
