package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard"
)

// failoverPlan restarts nodes and changes roles often, with slow role changes and busy clients.
func failoverPlan(seed uint64, tune func(*Params)) Plan {
	pl := newPlan(seed, 8, func(p *Params) {
		calmNet(p)
		p.On = [faultKinds]bool{faultCrash: true, faultFailover: true, faultForce: true, faultIsolate: true, faultReplStall: true}
		p.FaultEvery, p.RoleDelay, p.ClientEvery, p.Encode = p.T/2, p.T/50, p.T/100, false
		tune(p)
	})
	oneShard(&pl)
	pl.Clients = 4
	for i := range pl.Faults {
		pl.Faults[i].A %= 3
		pl.Faults[i].B %= 3
	}
	return pl
}

// requireViolation requires a seed that passes, but shows the given violation once undo has been applied.
func requireViolation(t *testing.T, name, text string, tune, undo func(*Params)) {
	t.Helper()
	for seed := uint64(1); seed <= 30; seed++ {
		v := Run(failoverPlan(seed, func(p *Params) { tune(p); undo(p) })).Violation
		if v == nil {
			continue
		}
		t.Logf("seed %d: %s", seed, v.Error())
		require.Equal(t, name, v.Name)
		require.Contains(t, v.Text, text)
		require.Nil(t, Run(failoverPlan(seed, tune)).Violation)
		return
	}
	t.Fatal("no seed shows a violation")
}

func TestShardRulesBite(t *testing.T) {
	for name, c := range map[string]struct {
		rule            shard.Rule
		violation, text string
	}{
		"a refused write is admitted again after a role change": {shard.RuleReadmit, readOnlyFromOwner, "READONLY"},
		"clients wait for the role at startup":                  {shard.RuleRoleBeforeClients, writeWhileRelaying, "client writes in phase loading"},
		"background writes wait for the promotion":              {shard.RuleLeadAfterPromotion, writeWhileRelaying, "background writes"},
		"client writes wait for the promotion":                  {shard.RuleHoldWhilePromoting, readOnlyFromOwner, "READONLY"},
	} {
		t.Run(name, func(t *testing.T) {
			requireViolation(t, c.violation, c.text, func(*Params) {}, func(p *Params) { p.ablateShard = c.rule })
		})
	}
}

func TestEarlyRepliesAreDetected(t *testing.T) {
	early := func(p *Params) { p.ablateHold = true }
	requireViolation(t, replyBeforeLevel, "in-sync replicas", func(p *Params) { p.Strict, p.FsyncAlways = true, false }, early)
	requireViolation(t, replyBeforeLevel, "synced", func(p *Params) { p.FsyncAlways = true }, early)
}

func TestMemberWithoutABaseIsDetected(t *testing.T) {
	requireViolation(t, writeLost, "its files lack", func(p *Params) {
		p.Strict, p.FsyncAlways, p.FullOnly, p.InPlace, p.persistence, p.saveMax = true, true, true, false, appendOnly, 20*p.T
	}, func(p *Params) { p.ablateBase = true })
}

func minCopiesPlan(seed uint64) Plan {
	return failoverPlan(seed, func(p *Params) { p.Strict, p.MinCopies = true, 2+int(seed%2) })
}

// With cluster-strict-min-in-sync, a write that had too few copies is failed and never acknowledged.
func TestStrictMinimumOfCopies(t *testing.T) {
	n := seedCount(40, 8)
	total := runSeeds(t, n, minCopiesPlan)
	t.Logf("%d seeds: %d writes, %d replies in doubt", n, total.Acked, total.InDoubt)
	needManySeeds(t)
	require.Greater(t, total.Acked, uint64(n*50))
	require.Positive(t, total.InDoubt)
}
