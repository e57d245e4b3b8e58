//go:build integration

package sim

import (
	"testing"

	"github.com/sextantdb/sextant/cluster/core"
)

// ablation is a rule, the surroundings that make it matter, and how soon its loss is seen.
type ablation struct {
	rule   core.Rule
	kinds  []faultKind
	tune   func(*Params)
	shape  func(*Plan)
	after  func(*Plan)             // adds faults to the drawn ones
	within int                     // seeds
	from   uint64                  // a seed that has shown the violation, where the search starts
	stuck  bool                    // only convergence can show it
	run    func(Plan, bool) Result // nil: the cluster has formed before
	seenAs string                  // the violation; "": any
}

var ablations = map[string]ablation{
	"stale-wins": {rule: core.RuleRestartedCopies, kinds: []faultKind{faultCrash}, within: 20, seenAs: staleCopyWon, shape: script(othersRestart,
		// The replica n3 misses writes, and returns before its primary.
		step{0, faultCrash, 3, 0, 150, 0}, step{100, faultCrash, 0, 0, 500, 0})},
	"no-lives": {rule: core.RuleNewestBoot, from: 10, kinds: []faultKind{faultWallStep, faultMoveSlot, faultBump}, within: 30, shape: threeVoters, after: withTwin},
	"recall-alone": {rule: core.RuleRebuildAgreement, from: 15, within: 300, shape: twoNodes, after: withLoneTwin,
		tune:  func(p *Params) { p.Redial = max(p.Redial, 8*(p.LatMax+p.Jitter)) }, // else neither of the two gets a word in
		kinds: []faultKind{faultWallStep, faultMoveSlot, faultBump, faultFailover, faultCrash, faultPause, faultCut, faultCutBoth, faultIsolate, faultLinkReset}},
	"any-replica":    {rule: core.RuleEligible, from: 6, kinds: []faultKind{faultCrashEmpty, faultCrashStale, faultPause, faultIsolate, faultReplicate}, within: 300},
	"no-incarnation": {rule: core.RuleIncarnation, kinds: []faultKind{faultCrashEmpty, faultCrashStale}, within: 300},
	"first-record":   {rule: core.RuleNewestRecord, from: 190, kinds: []faultKind{faultCut, faultCutBoth, faultSplit, faultPause, faultReplicate, faultCrashEmpty, faultFailover}, within: 300, shape: oneShard},
	"no-fence": {rule: core.RuleFence, from: 60, kinds: []faultKind{faultFailover}, within: 150, tune: calmNet, shape: script(nil,
		// The heir n3 does not reach the voters while n0, which has given its lease back, is started anew. Later it does, and
		// n0 does not any more.
		step{0, faultCutBoth, 3, 1, 150, 0}, step{0, faultCutBoth, 3, 2, 150, 0}, step{0, faultFailover, 3, 0, 1, 0},
		step{25, faultCrash, 0, 0, 2, 0}, step{26, faultCutBoth, 0, 3, 600, 0}, step{140, faultIsolate, 0, 1, 300, 0})},
	"nolease-wait":   {rule: core.RuleLeaseWait, kinds: []faultKind{faultCut, faultCutBoth, faultIsolate, faultForce}, within: 300},
	"no-lease-check": {rule: core.RuleLeaseCheck, kinds: []faultKind{faultIsolate, faultSplit, faultPause}, within: 300},
	"lease-from-receipt": {rule: core.RuleLeaseFromRequest, kinds: []faultKind{faultClog}, within: 20, tune: calmNet, shape: script(nil,
		// The voters' last answers are long under way, and by then nothing of the primary n0 gets out any
		// more: they will have voted for n3, whom it does not hear, before its lease from the receipt ends.
		step{0, faultCutBoth, 0, 3, 700, 0}, step{120, faultClog, 0, 1, 100, 0}, step{120, faultClog, 0, 2, 100, 0},
		step{165, faultCut, 0, 1, 300, 0}, step{165, faultCut, 0, 2, 300, 0}, step{165, faultCut, 0, 4, 300, 0}, step{165, faultCut, 0, 5, 300, 0})},
	"noquarantine":      {rule: core.RuleQuarantine, kinds: []faultKind{faultCrash}, within: 50, shape: script(leaseHolderCutOff, step{170, faultCrash, 1, 0, 5, 0}, step{171, faultCrash, 2, 0, 5, 0})},
	"nofsync-promise":   {rule: core.RulePromiseSave, kinds: []faultKind{faultCrash, faultCutBoth, buggifyVote, faultForce}, within: 300},
	"nofsync-record":    {rule: core.RuleRecordSave, kinds: []faultKind{faultCrash, faultFailover, buggifyAccept}, within: 300},
	"voter-accepts-old": {rule: core.RuleKeepPromise, kinds: []faultKind{faultCut, faultCutBoth, faultSplit, faultFailover, faultForce, faultPause, faultCrashEmpty}, within: 300, tune: slowNet, shape: oneShard},
	"no-freeze":         {rule: core.RuleFreeze, kinds: []faultKind{faultVoters, faultForce, faultFailover, faultPause}, within: 300},
	"no-copy":           {rule: core.RuleInheritRegisters, kinds: []faultKind{faultVoters, faultForce, faultFailover}, within: 300},
	"install-noquarantine": {rule: core.RuleInheritLeases, kinds: []faultKind{faultVoters}, within: 150, shape: script(nil,
		// The primary is no voter, so that the set can be replaced quickly while it is away.
		step{0, faultVoters, 1, 0, 5, 0b010110}, step{150, faultCutBoth, 0, 3, 600, 0},
		step{400, faultIsolate, 0, 1, 300, 0}, step{410, faultVoters, 1, 0, 5, 0b111000})},
	"no-version": {rule: core.RuleVersion, kinds: []faultKind{faultVoters}, within: 150, shape: script(nil,
		// n4 leaves the set without hearing of it and is heard by the primary alone, which reaches n1
		// again for a moment: one voter of each version makes a majority of the old one.
		step{0, faultVoters, 1, 0, 5, 0b010110}, step{290, faultCutBoth, 0, 3, 900, 0},
		step{300, faultCutBoth, 4, 1, 900, 0}, step{300, faultCutBoth, 4, 2, 900, 0}, step{300, faultCutBoth, 4, 3, 900, 0},
		step{300, faultCutBoth, 4, 5, 900, 0}, step{300, faultCutBoth, 0, 2, 900, 0}, step{300, faultCutBoth, 0, 5, 900, 0},
		step{300, faultCutBoth, 0, 1, 35, 0}, step{305, faultVoters, 1, 0, 5, 0b100110})},
	"no-cluster-id": {rule: core.RuleClusterID, kinds: []faultKind{faultSoftReset, faultForeign, faultBump, faultFailover, faultForce}, within: 300, shape: func(pl *Plan) { pl.Foreign = true }},
	"no-ban":        {rule: core.RuleBan, kinds: []faultKind{faultForget, faultCutBoth, faultPause}, within: 300},
	"found-anew":    {rule: core.RuleKeepProposal, from: 7, kinds: []faultKind{faultFounder}, within: 100, run: RunFounders, shape: unheardInstall},
	"shrink-early":  {rule: core.RuleRemovalChosen, kinds: []faultKind{faultCut, faultCutBoth, faultIsolate, faultSplit, faultReplStall, faultPause}, within: 300, tune: strictly},
	"expand-behind": {rule: core.RuleCatchUp, from: 30, kinds: []faultKind{faultReplStall, faultCrash, faultCrashEmpty, faultPause, faultCutBoth}, within: 300, tune: strictly},
	"cold-silence": {rule: core.RuleSilentMembers, kinds: []faultKind{faultCrash}, within: 20, seenAs: staleCopyWon, tune: strictly, shape: script(othersRestart,
		// The primary n0 loses its data, and its replica n3 returns last.
		step{100, faultCrash, 3, 0, 590, 0}, step{100, faultCrashEmpty, 0, 0, 10, 0})},
	"keep-discarded": {rule: core.RuleDiscard, kinds: []faultKind{faultCrash, faultPause, faultIsolate, faultFailover, faultForce}, within: 300, tune: strictly},
	"no-slot-fence":  {rule: core.RuleSlotFence, kinds: []faultKind{faultClog, faultSlowFsync}, within: 100, seenAs: "told write lost", tune: func(p *Params) { strictly(p); migrating(p) }},
	"no-slot-ballot": {rule: core.RuleSlotBallot, from: 8, kinds: []faultKind{faultRaceSlots}, within: 150, tune: quickVoters},
}

// step is a fault of a script; times in hundredths of T.
type step struct {
	at   core.Mono
	kind faultKind
	a, b int
	dur  core.Mono
	set  int // voters: which nodes, as bits
}

// leaseHolderCutOff: the primary n0 is cut off from its replica n3, which asks the voters again
// and again, and at 1.6 T from everyone, so that its lease runs on for about T.
var leaseHolderCutOff = []step{{0, faultCutBoth, 0, 3, 700, 0}, {160, faultIsolate, 0, 1, 300, 0}}

// othersRestart restarts the nodes outside the first shard at T, so that no voter remembers its floor.
var othersRestart = []step{{100, faultCrash, 1, 0, 10, 0}, {100, faultCrash, 2, 0, 10, 0}, {100, faultCrash, 4, 0, 10, 0}, {100, faultCrash, 5, 0, 10, 0}}

// script replaces the drawn faults; only who and when else is left to the seed.
func script(first []step, more ...step) func(*Plan) {
	return func(pl *Plan) {
		pl.Primaries, pl.Replicas, pl.Spares, pl.Foreign = 3, 1, 0, false
		p := pl.params()
		r := stream(pl.Seed, forFaults)
		pl.Faults, pl.Length = nil, 7*p.T
		for _, s := range append(append([]step(nil), first...), more...) {
			x := r.next() >> 32
			for s.kind == faultVoters && !orders(x, s.set) {
				x = r.next() >> 32
			}
			pl.Faults = append(pl.Faults, Fault{At: p.T * s.at / 100, Kind: s.kind, A: s.a, B: s.b, Dur: p.T * s.dur / 100, X: x})
		}
	}
}

// orders: a voters fault with this X names exactly these of six nodes.
func orders(x uint64, set int) bool {
	r := &rng{x}
	seen := 0
	for range pick(r, 1, 3, 3, 5) {
		seen |= 1 << r.n(6)
	}
	return seen == set
}

// unheardInstall has the founder die when the first voter set is durable, before any other node has heard of that.
func unheardInstall(pl *Plan) {
	tune := pl.Tune
	*pl = FounderPlan(pl.Seed)
	pl.Tune, pl.Faults = tune, pl.Faults[:1]
	f := &pl.Faults[0]
	f.Dur = foundersLimit(pl.params())
	for r := (rng{f.X}); r.n(3) != 2 || buggifySync+faultKind(r.n(6)) != buggifySave; r = (rng{f.X}) { // see World.waylay
		f.X++
	}
}

func strictly(p *Params) { p.Strict, p.InPlace, p.ClientEvery = true, true, p.T/100 }

func slowNet(p *Params) {
	p.Reorder, p.SlowPct, p.SlowMax, p.Bandwidth = true, 30, p.T*3/4, 0
}

// quickVoters: faults come close together, so that voters restart while a primary is cut off.
func quickVoters(p *Params) { p.FaultEvery = p.T / 6 }

// planFor draws the plan of a seed in surroundings where the rule matters.
func planFor(a ablation, seed uint64, off bool) Plan {
	pl := newPlan(seed, 12, func(p *Params) {
		p.On = [faultKinds]bool{}
		for _, k := range a.kinds {
			p.On[k] = true
		}
		p.FaultEvery = p.T / 2
		p.Encode = false
		if a.tune != nil {
			a.tune(p)
		}
		if off {
			p.Omit = a.rule
		}
	})
	if a.shape != nil {
		a.shape(&pl)
	}
	nodes := pl.Primaries*(1+pl.Replicas) + pl.Spares
	for i := range pl.Faults {
		pl.Faults[i].A %= nodes
		pl.Faults[i].B %= nodes
	}
	if a.after != nil {
		a.after(&pl)
	}
	return pl
}

// Each rule is switched off in turn, and a checker must see it. TestRulesBite has the other rules, and checks that none is left out.
func TestAblationsBite(t *testing.T) {
	for name, a := range ablations {
		t.Run(name, func(t *testing.T) {
			run := a.run
			if run == nil {
				run = func(pl Plan, _ bool) Result { return Run(pl) }
			}
			for seed := max(a.from, 1); seed <= a.from+uint64(a.within); seed++ {
				r := run(planFor(a, seed, true), false)
				if r.Violation == nil || a.seenAs != "" && r.Violation.Name != a.seenAs || !a.stuck && (r.Violation.Name == "not converged" || r.Violation.Name == "not formed") {
					continue // stuck, perhaps for want of the rule: not what the rule is for
				}
				if on := run(planFor(a, seed, false), false); on.Violation == nil {
					t.Logf("seed %d of %d: %.200s", seed, a.within, r.Violation.Error())
					return
				}
			}
			t.Fatalf("nobody notices in %d seeds", a.within)
		})
	}
}
