package standby

import "fmt"

// Op is a step of a promotion.
type Op uint8

const (
	Done Op = iota
	// Refuse ends the promotion with Step.Reason.
	Refuse
	// Prepare brings the target up to date as a Standby. The driver then sets Prepared.
	Prepare
	// Demote gives the source Step.Role. Its archiver then commits that role in every shard, archives the last writes and sets Log.Final.
	Demote
	// Wait reads the log again.
	Wait
	// Seal appends a seal for the target, unless the log has grown.
	Seal
	// SealNow ends Log.Generation with a seal for the target, wherever the log is by then.
	SealNow
	// Resume brings the target to the seal, and begins its generation in the log.
	Resume
	// Continue begins the target's generation where its previous one has ended.
	Continue
	// Activate gives the target Step.Role.
	Activate
)

// Step is what the driver does next. It changes a role with Swap.
type Step struct {
	Op     Op
	Role   Role
	Reason string
}

// Promotion makes a cluster the writable one. All its durable state is in the log and in the two roles, so it can be abandoned at
// any step, and several can run at once. Without Force, no two clusters are ever writable:
//
//   - A cluster becomes Active only in a generation that the log has given it, and that its role has not ended.
//   - A generation is sealed for another cluster only after the owner's role has ended it, in every shard.
type Promotion struct {
	Force    bool
	Prepared bool

	generation int64 // that the target is to get
}

// Next returns the next step. Each input may be out of date. source is zero if the operator has not named one.
func (p *Promotion) Next(l Log, target, source Role) Step {
	owns, ended := l.Owner == target.Cluster, !target.Writable() && target.generation(l) >= l.Generation
	if p.generation == 0 {
		p.generation = l.Generation
		if !owns || ended {
			p.generation++
		}
	}
	switch {
	case l.Generation > p.generation, l.Generation == p.generation && (!owns || ended), target.generation(l) > p.generation:
		return refuse("another promotion has overtaken this one")
	case l.Generation == p.generation:
		return begin(l, target)
	case owns: // cancel a switchover
		return Step{Op: SealNow}
	case target.Writable() || target.Archive != l.Archive:
		return refuse("the cluster is not a standby of this archive")
	case !p.Force && l.Owner != source.Cluster:
		return refuse(fmt.Sprintf("the archive belongs to cluster %s; name one of its nodes in --from, or add --force if it is lost", l.Owner))
	case !p.Force && l.SealedBy != "":
		return refuse(fmt.Sprintf("the promotion of cluster %s is incomplete; finish it, or add --force", l.Owner))
	case !p.Prepared:
		return Step{Op: Prepare}
	case p.Force:
		return Step{Op: SealNow}
	case source.generation(l) < l.Generation, source.generation(l) == l.Generation && source.Writable():
		return Step{Op: Demote, Role: source.become(Demoted, l, l.Generation)}
	case l.Final != source.Epoch:
		return Step{Op: Wait}
	}
	return Step{Op: Seal}
}

// begin starts a generation that belongs to the target.
func begin(l Log, target Role) Step {
	switch {
	case target.Writable() && max(target.generation(l), 1) == l.Generation:
		return Step{Op: Done}
	case l.SealedBy == target.Cluster:
		return Step{Op: Continue}
	case target.State == Detached || target.Archive != l.Archive:
		return refuse("the cluster has left the archive")
	case l.SealedBy != "":
		return Step{Op: Resume}
	}
	return Step{Op: Activate, Role: target.become(Active, l, l.Generation)}
}

func refuse(reason string) Step { return Step{Op: Refuse, Reason: reason} }
