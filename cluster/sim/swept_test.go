//go:build integration

package sim

import "testing"

// A plan's text lacks the parameters of the test that drew it, so the prefix of its file selects them.
func TestKeptWithTheirParameters(t *testing.T) {
	for prefix, draw := range map[string]func(seed uint64) Plan{
		"handover": func(seed uint64) Plan { return inStrictMode(handPlan(seed)) },
		"small":    smallPlan,
		"units":    func(seed uint64) Plan { return unitPlan(seed, func(*Params) {}) },
	} {
		eachKept(t, "testdata/swept/"+prefix+"-*.plan", func(file string, pl Plan) {
			pl.Tune = draw(pl.Seed).Tune
			if r := Run(pl); r.Violation != nil {
				t.Errorf("%s: %s", file, report(failed(pl, r)))
			}
		})
	}
}
