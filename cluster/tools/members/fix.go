package members

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// Fixed is the result of a repair.
type Fixed struct {
	Steps   []string `json:"steps"`
	Keys    int      `json:"keys"` // moved
	Seconds float64  `json:"seconds"`
	Stuck   []string `json:"stuck,omitempty"` // problems that remain
}

// PlanFix plans to finish interrupted slot migrations and to assign uncovered slots. If the cluster
// has lost its quorum, the plan first rebuilds it from the surviving nodes; its warnings then state
// what can be lost.
func PlanFix(ctx context.Context, opts session.Options, addr string, o MoveOptions) (*session.Plan[Fixed], error) {
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	c, err := s.Inspect(ctx, addr, session.BusyTimeout)
	if err != nil {
		return nil, err
	}
	c = awaitFailureDetection(ctx, s, c)
	if recovery := manage.Recover(c.Seen, c.Nodes); recovery != nil {
		return planRecovery(s, c, recovery, o), nil
	}
	plan, err := planRepairs(ctx, s, c, o)
	if err != nil || len(plan.Steps) > 0 {
		return plan, err
	}
	if report := manage.Diagnose(c.Seen); !report.OK() {
		return nil, session.Errorf(strings.Join(report.Advice, "\n"), "nothing can be fixed: %s", report.Problems[0])
	}
	return plan, nil
}

// planRepairs plans the repair of open and uncovered slots.
func planRepairs(ctx context.Context, s *session.Session, c *session.Cluster, o MoveOptions) (*session.Plan[Fixed], error) {
	m := newMover(s, c, o, 0)
	counts, err := m.countKeys(ctx, manage.Doubtful(c.Seen))
	if err != nil {
		return nil, session.Errorf("Try again when all primaries answer.", "counting keys: %s", session.Explain(err))
	}
	repairs, stuck := manage.Fix(c.Seen, counts)
	if repairs, err = m.dropStaleKeys(ctx, repairs); err != nil {
		return nil, session.Errorf("Try again when all primaries answer.", "looking for finished moves: %s", session.Explain(err))
	}
	plan := &session.Plan[Fixed]{Session: s, Steps: []string{}}
	var batches []manage.Transfers
	for i := range repairs {
		plan.Steps = append(plan.Steps, describeRepair(c.Nodes, &repairs[i]))
		if repairs[i].Do == manage.Finish {
			m.total += repairs[i].Slots.Len()
		}
		if r := &repairs[i]; r.Do == manage.Finish || r.Do == manage.Return {
			batches = append(batches, manage.Transfers{From: r.Peer, To: r.Node, Slots: r.Slots})
		}
	}
	o.KeyByKey = true // repairs use MIGRATE
	check, err := o.checkMoves(ctx, c, batches)
	if err != nil {
		return nil, err
	}
	plan.Warnings = check.warnings
	if slices.ContainsFunc(repairs, func(r manage.Repair) bool { return r.Do == manage.Return }) {
		plan.Warnf("the keys to return may be the only copies, because nothing proves that the owner has received them. If it has, " +
			"deleted keys reappear, and --replace overwrites newer values")
	}
	for _, problem := range stuck {
		plan.Warnf("cannot be fixed: %s", problem)
	}
	plan.Askf("Make %s?", plural.Count(len(repairs), "repair"))
	plan.Run = func(ctx context.Context) (Fixed, error) {
		start := time.Now()
		for i := range repairs {
			if err := m.repair(ctx, &repairs[i]); err != nil {
				return Fixed{}, session.Errorf("Run the command again to continue. BUSYKEY means that both nodes have a key: delete the wrong copy, or add --replace.",
					"%s: %s", plan.Steps[i], session.Explain(err))
			}
		}
		result := Fixed{Steps: plan.Steps, Keys: m.keys, Seconds: time.Since(start).Seconds(), Stuck: stuck}
		if len(stuck) > 0 {
			return result, nil
		}
		return result, s.Settle(ctx, c, manage.Diagnose)
	}
	plan.HoldShape(ctx, c)
	return plan, nil
}

// countKeys asks every reachable primary how many keys it has in each of slots.
func (m *mover) countKeys(ctx context.Context, slots slot.Set) (manage.KeyCounts, error) {
	counts := manage.KeyCounts{}
	if slots.Empty() {
		return counts, nil
	}
	for i, id := range m.primaries {
		m.ReportProgress("counting keys", i, len(m.primaries))
		contents, err := m.cluster.Remotes[id].ContentsOf(ctx, &slots)
		if err != nil {
			return nil, err
		}
		counts[id] = map[slot.Slot]int64{}
		for s, c := range contents {
			counts[id][s] = c.Keys
		}
	}
	return counts, nil
}

func describeRepair(nodes []nodelist.Node, r *manage.Repair) string {
	addr := func(id string) string {
		if n := manage.Find(nodes, id); n != nil {
			return n.Addr()
		}
		return id
	}
	slots := "slots " + r.Slots.Brief()
	if r.Slots.Len() == 1 {
		slots = "slot " + r.Slots.String()
	}
	switch r.Do {
	case manage.Hold:
		return fmt.Sprintf("%s: keep the keys of %s until %s is the owner", addr(r.Node), slots, addr(r.Peer))
	case manage.Take:
		return fmt.Sprintf("%s: assign uncovered %s", addr(r.Node), slots)
	case manage.Finish:
		return fmt.Sprintf("%s -> %s: finish migrating %s", addr(r.Peer), addr(r.Node), slots)
	case manage.Return:
		return fmt.Sprintf("%s -> %s: return the keys of %s to their owner", addr(r.Peer), addr(r.Node), slots)
	case manage.Drop:
		return fmt.Sprintf("%s: delete the stale keys of %s, which have already moved to %s", addr(r.Peer), slots, addr(r.Node))
	}
	return fmt.Sprintf("%s: close %s", addr(r.Node), slots)
}

func (m *mover) repair(ctx context.Context, r *manage.Repair) error {
	if r.Do != manage.Finish {
		return m.Retry(ctx, "repairing", m.cluster.Remotes[r.Node], func() error { return m.tryRepair(ctx, r) })
	}
	var moves []manage.Move
	for _, s := range session.SlotList(&r.Slots) {
		moves = append(moves, manage.Move{Slot: s, From: r.Peer, To: r.Node})
	}
	for _, b := range manage.Group(moves, session.BatchSlots) {
		if err := m.moveWithRetry(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// tryRepair runs any step but Finish. It is safe to repeat.
func (m *mover) tryRepair(ctx context.Context, r *manage.Repair) (err error) {
	node, peer := m.cluster.Remotes[r.Node], m.cluster.Remotes[r.Peer]
	switch r.Do {
	case manage.Hold:
		_, err = node.Pipeline(ctx, session.PerSlot(&r.Slots, "SETSLOT", "IMPORTING", r.Peer))
	case manage.Take:
		err = node.Do(ctx, session.AppendRanges([]string{"CLUSTER", "ADDSLOTSRANGE"}, r.Slots.Ranges()...)...)
	case manage.Return:
		if err := m.drain(ctx, peer, r.Node, &r.Slots); err != nil {
			return err
		}
		_, err = peer.Pipeline(ctx, session.PerSlot(&r.Slots, "SETSLOT", "STABLE"))
	case manage.Drop:
		err = m.drop(ctx, r)
	case manage.Close:
		_, err = node.Pipeline(ctx, session.PerSlot(&r.Slots, "SETSLOT", "STABLE"))
	}
	return err
}
