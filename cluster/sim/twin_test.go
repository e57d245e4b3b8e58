//go:build integration

package sim

import "testing"

func threeVoters(pl *Plan) {
	pl.Primaries, pl.Replicas, pl.Spares, pl.Foreign = 3, int(pl.Seed%2), 0, false
}

// withTwin has the disk of a node that leads and votes copied and started beside it. In half of the
// seeds each of the two can be heard by one of the other voters only.
func withTwin(pl *Plan) {
	p := pl.params()
	r := stream(pl.Seed, forFaults+100)
	first, second := r.n(3), pl.Primaries*(1+pl.Replicas)
	fs := []Fault{{At: p.T / 2, Kind: faultTwin, A: first, Dur: 8 * p.T, X: r.next() >> 32}}
	if r.pct(50) {
		fs = append(fs, Fault{At: p.T/2 + 1, Kind: faultCutBoth, A: first, B: (first + 1) % 3, Dur: 6 * p.T},
			Fault{At: p.T/2 + 2, Kind: faultCutBoth, A: second, B: (first + 2) % 3, Dur: 6 * p.T})
	}
	pl.Faults = append(fs, pl.Faults...)
}

// Two processes of one name, from a copied directory: within T, and a little for the news, one of
// them is left to serve; and when one of the two has ended, whichever it is, all is well again.
func TestTwins(t *testing.T) {
	runSeeds(t, seedCount(150, 20), func(seed uint64) Plan { return planFor(ablations["no-lives"], seed, false) })
}

// twoNodes are one shard or two, with one voter or two.
func twoNodes(pl *Plan) {
	pl.Primaries, pl.Replicas, pl.Spares, pl.Foreign = 1+int(pl.Seed%2), int(1-pl.Seed%2), 0, false
}

// withLoneTwin has the disk of one of two nodes copied and started beside it, for a short or a long time. In half of the seeds much
// else goes wrong.
func withLoneTwin(pl *Plan) {
	p := pl.params()
	r := stream(pl.Seed, forFaults+100)
	fs := []Fault{{At: p.T / 2, Kind: faultTwin, A: r.n(2), Dur: r.in(p.T, 8*p.T), X: r.next() >> 32}}
	calm := pl.Seed/2%2 == 0
	for _, f := range pl.Faults {
		if !calm || f.Kind == faultWallStep || f.Kind == faultMoveSlot || f.Kind == faultBump {
			fs = append(fs, f)
		}
	}
	pl.Faults = fs
}

// The same where the doubled node is the only voter, or one of two: no majority remembers what it may have promised. The cluster has
// leaders again all the same.
func TestLoneTwins(t *testing.T) {
	runSeeds(t, seedCount(300, 30), func(seed uint64) Plan { return planFor(ablations["recall-alone"], seed, false) })
}
