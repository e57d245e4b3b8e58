package admin

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/manage"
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
func PlanFix(ctx context.Context, opts Options, addr string, o MoveOptions) (*Plan[Fixed], error) {
	s := &session{Options: opts}
	defer s.disconnect()
	c, err := s.inspect(ctx, addr, busyTimeout)
	if err != nil {
		return nil, err
	}
	c = s.awaitFailureDetection(ctx, c)
	if recovery := manage.Recover(c.seen, c.nodes); recovery != nil {
		return s.planRecovery(c, recovery, o), nil
	}
	plan, err := s.planRepairs(ctx, c, o)
	if err != nil || len(plan.Steps) > 0 {
		return plan, err
	}
	if report := manage.Diagnose(c.seen); !report.OK() {
		return nil, Errorf(strings.Join(report.Advice, "\n"), "nothing can be fixed: %s", report.Problems[0])
	}
	return plan, nil
}

// planRepairs plans the repair of open and uncovered slots.
func (s *session) planRepairs(ctx context.Context, c *cluster, o MoveOptions) (*Plan[Fixed], error) {
	m := newMover(s, c, o, 0)
	counts, err := m.countKeys(ctx, manage.Doubtful(c.seen))
	if err != nil {
		return nil, Errorf("Try again when all primaries answer.", "counting keys: %s", explain(err))
	}
	repairs, stuck := manage.Fix(c.seen, counts)
	plan := &Plan[Fixed]{session: s, Steps: []string{}}
	var batches []manage.Transfers
	for i := range repairs {
		plan.Steps = append(plan.Steps, describeRepair(c.nodes, &repairs[i]))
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
	for _, problem := range stuck {
		plan.warnf("cannot be fixed: %s", problem)
	}
	plan.apply = func(ctx context.Context) (Fixed, error) {
		start := time.Now()
		for i := range repairs {
			if err := m.repair(ctx, &repairs[i]); err != nil {
				return Fixed{}, Errorf("Run the command again to continue. BUSYKEY means that both nodes have a key: delete the wrong copy, or add --replace.",
					"%s: %s", plan.Steps[i], explain(err))
			}
		}
		result := Fixed{Steps: plan.Steps, Keys: m.keys, Seconds: time.Since(start).Seconds(), Stuck: stuck}
		if len(stuck) > 0 {
			return result, nil
		}
		return result, s.settle(ctx, c, manage.Diagnose)
	}
	return plan, nil
}

// countKeys asks every reachable primary how many keys it has in each of slots.
func (m *mover) countKeys(ctx context.Context, slots slot.Set) (manage.KeyCounts, error) {
	counts := manage.KeyCounts{}
	if slots.Empty() {
		return counts, nil
	}
	for i, id := range m.primaries {
		m.progress("counting keys", i, len(m.primaries))
		contents, err := m.cluster.remotes[id].contentsOf(ctx, &slots)
		if err != nil {
			return nil, err
		}
		counts[id] = map[slot.Slot]int64{}
		for s, c := range contents {
			counts[id][s] = c.keys
		}
	}
	return counts, nil
}

func describeRepair(nodes []manage.Node, r *manage.Repair) string {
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
	}
	return fmt.Sprintf("%s: close %s", addr(r.Node), slots)
}

func (m *mover) repair(ctx context.Context, r *manage.Repair) error {
	if r.Do != manage.Finish {
		return m.retry(ctx, "repairing", m.cluster.remotes[r.Node], func() error { return m.tryRepair(ctx, r) })
	}
	var moves []manage.Move
	for _, s := range slotList(&r.Slots) {
		moves = append(moves, manage.Move{Slot: s, From: r.Peer, To: r.Node})
	}
	for _, b := range manage.Group(moves, batchSlots) {
		if err := m.moveWithRetry(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// tryRepair runs any step but Finish. It is safe to repeat.
func (m *mover) tryRepair(ctx context.Context, r *manage.Repair) (err error) {
	node, peer := m.cluster.remotes[r.Node], m.cluster.remotes[r.Peer]
	switch r.Do {
	case manage.Hold:
		_, err = node.pipeline(ctx, perSlot(&r.Slots, "SETSLOT", "IMPORTING", r.Peer))
	case manage.Take:
		err = node.do(ctx, appendRanges([]string{"CLUSTER", "ADDSLOTSRANGE"}, r.Slots.Ranges()...)...)
	case manage.Return:
		if err := m.drain(ctx, peer, r.Node, &r.Slots); err != nil {
			return err
		}
		_, err = peer.pipeline(ctx, perSlot(&r.Slots, "SETSLOT", "STABLE"))
	case manage.Close:
		_, err = node.pipeline(ctx, perSlot(&r.Slots, "SETSLOT", "STABLE"))
	}
	return err
}
