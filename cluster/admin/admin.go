// Package admin runs the operator's cluster commands against live nodes: membership, repair,
// resharding, failover, restarts, backup, restore and import.
//
// A command that changes a cluster has two phases. Its Plan function inspects the nodes and changes
// nothing; Plan.Apply carries the plan out. The caller shows the plan and asks for confirmation in
// between. Package manage makes the decisions. This package uses only the client protocol, so it
// also works with Redis and Valkey nodes, and it prints nothing.
package admin

import (
	"context"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

// Plan is a change that has been checked but not yet made. It holds no connections.
type Plan[R any] struct {
	// Warnings are the risks and limitations that the operator should see first.
	Warnings []string
	// Steps describe the change. There are none if there is nothing to do.
	Steps []string
	// Question asks for confirmation, and states the main effect. It is empty if the steps have no such summary.
	Question string

	apply func(context.Context) (R, error)
}

// Apply makes the change and waits until the nodes agree on it. Call it at most once.
func (p *Plan[R]) Apply(ctx context.Context) (R, error) { return p.apply(ctx) }

// exportPlan keeps the fields and methods that build a plan out of the public API.
func exportPlan[R any](p *session.Plan[R], err error) (*Plan[R], error) {
	if p == nil {
		return nil, err
	}
	return &Plan[R]{Warnings: p.Warnings, Steps: p.Steps, Question: p.Question, apply: p.Apply}, err
}
