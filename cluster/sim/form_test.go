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
	checkSeeds(t, seedCount(80, 20), FormPlan, RunForming)
}

// Founders stop in the middle of founding, and the others go on without them: what those have installed, or may have,
// is what there is. So it is when much else goes wrong.
func TestFounders(t *testing.T) {
	n := seedCount(80, 20)
	t.Run("alone", func(t *testing.T) { checkSeeds(t, n, FounderPlan, RunFounders) })
	t.Run("with other faults", func(t *testing.T) { checkSeeds(t, n, FounderFormPlan, RunForming) })
}
