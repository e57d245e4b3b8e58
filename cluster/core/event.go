package core

import (
	"fmt"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// This file builds the events that have typed fields, and holds the wording for protocol codes.

// RefusalCode names the rule by which a vote, a lease or an election was refused. The codes are part of the
// bus protocol and of CLUSTER INFO, so their spelling is fixed.
type RefusalCode string

const (
	leaseRuns           RefusalCode = "lease-runs"
	voterRestarted      RefusalCode = "voter-started-lately"
	slotsUndecided      RefusalCode = "slots-may-have-left"
	failoverForced      RefusalCode = "forced-failover"
	promiseKept         RefusalCode = "promised-to-another"
	shardHasRecord      RefusalCode = "shard-has-a-record"
	notSurveyed         RefusalCode = "candidate-did-not-survey"
	releaseOutdated     RefusalCode = "release-is-outdated"
	betterSibling       RefusalCode = "better-sibling"
	memberLoading       RefusalCode = "a-member-is-loading"
	memberMayReturn     RefusalCode = "a-member-may-return"
	primaryRestored     RefusalCode = "primary-was-restored"
	damagedHoldsMore    RefusalCode = "damaged-primary-holds-more"
	betterCopyMayReturn RefusalCode = "a-better-copy-may-return"
	rolledBack          RefusalCode = "copy-rolled-back"
	dataTooOld          RefusalCode = "data-too-old"
	staleEpoch          RefusalCode = "stale-epoch"
	notThePrimary       RefusalCode = "not-the-primary"
	notInSet            RefusalCode = "not-in-set"
)

// refusalTexts gives the meaning of each code, and the format of the number that a voter sends with it.
var refusalTexts = map[RefusalCode]struct{ text, number string }{
	leaseRuns:           {"the previous primary's lease has not expired", "%d ms left"},
	voterRestarted:      {"a restarted voter is waiting for earlier leases to expire", "%d ms left"},
	slotsUndecided:      {"a slot reassignment is undecided", "slot map version %d"},
	failoverForced:      {"a forced failover is in progress", "epoch %d"},
	promiseKept:         {"another candidate's round is running", "epoch %d"},
	shardHasRecord:      {"the shard has already elected a primary", "epoch %d"},
	notSurveyed:         {"the candidate has not compared the copies; forget the members that run an old release", ""},
	releaseOutdated:     {"the primary has held a lease since it agreed to the handover", "epoch %d"},
	betterSibling:       {"another replica has newer data", "offset %d"},
	memberLoading:       {"an in-sync node is still loading", "offset %d"},
	memberMayReturn:     {"waiting for an in-sync node to return", "epoch %d"},
	primaryRestored:     {"the primary's data files were replaced for a restore", ""},
	damagedHoldsMore:    {"the primary's damaged files hold newer data", "offset %d"},
	betterCopyMayReturn: {"an unreachable node holds newer data", "offset %d is required"},
	rolledBack:          {"the data files hold less than the node has acknowledged", "offset %d is required"},
	dataTooOld:          {"the replica's data is older than cluster-replica-validity-factor allows", "the primary reached offset %d"},
	staleEpoch:          {"a higher epoch exists", ""},
	notThePrimary:       {"another node is the primary in this epoch", ""},
	notInSet:            {"the candidate is not in the in-sync set", ""},
}

// describe returns the meaning of c. A code from a newer release is returned unchanged.
func (c RefusalCode) describe() string {
	if t, known := refusalTexts[c]; known {
		return t.text
	}
	return string(c)
}

var reasonTexts = [...]string{
	bus.VoteSilence:  "the primary is unavailable",
	bus.VoteHandover: "planned failover",
	bus.VoteForce:    "CLUSTER FAILOVER FORCE",
	bus.VoteTakeover: "CLUSTER FAILOVER TAKEOVER",
	bus.VoteNewShard: "first election of a new shard",
	bus.VoteCold:     "cold start (no in-sync copy is left)",
	bus.VoteBump:     "the primary needs a higher epoch",
}

func describeReason(r bus.VoteReason) string {
	if int(r) < len(reasonTexts) {
		return reasonTexts[r]
	}
	return r.String()
}

// electionLoss is why an election round ended without a win. The zero value means that it did not.
type electionLoss struct {
	code RefusalCode // empty if no election rule caused it
	info string      // for CLUSTER INFO
	text string      // for events
}

func lostBecause(text string) electionLoss { return electionLoss{info: text, text: text} }

func lostByRule(c RefusalCode) electionLoss { return electionLoss{c, string(c), c.describe()} }

func lostByNack(c RefusalCode) electionLoss {
	const prefix = "rejected by a voter: "
	return electionLoss{c, prefix + string(c), prefix + c.describe()}
}

func lostOutsideSet(base *bus.Rec, inc uint64) electionLoss {
	text := fmt.Sprintf("the in-sync set of epoch %d, sequence %d lacks this node's incarnation %d", base.Epoch, base.Seq, inc)
	return electionLoss{notInSet, string(notInSet) + ": " + text, text}
}

func electionStartedEvent(self bus.NodeID, epoch uint64, reason bus.VoteReason, offset int64, previous *bus.Rec) Event {
	return Event{Kind: EvElectionStarted, Node: self, Epoch: epoch, Reason: reason, Offset: offset,
		Text: fmt.Sprintf("reason: %s, replication offset %d, previous epoch %d, sequence %d", describeReason(reason), offset, previous.Epoch, previous.Seq)}
}

func electionWonEvent(rec *bus.Rec, reason bus.VoteReason, offset int64, took Mono) Event {
	return Event{Kind: EvElectionWon, Node: rec.Primary.ID, Epoch: rec.Epoch, Reason: reason, Offset: offset,
		Text: fmt.Sprintf("reason: %s, took %d ms, replication offset %d, in-sync set of %d", describeReason(reason), took/Millisecond, offset, len(rec.ISR))}
}

// claimsTakenEvent reports a failover in a cluster that has no voters yet.
func claimsTakenEvent(self, from bus.NodeID, epoch uint64, reason bus.VoteReason, offset int64) Event {
	return Event{Kind: EvElectionWon, Node: self, Epoch: epoch, Reason: reason, Offset: offset,
		Text: fmt.Sprintf("took over the slots of %s without a vote, because no voter set exists yet", from.Short())}
}

func electionLostEvent(self bus.NodeID, epoch uint64, loss electionLoss, retryIn Mono) Event {
	return Event{Kind: EvElectionLost, Node: self, Epoch: epoch, Refusal: loss.code,
		Text: fmt.Sprintf("%s; retrying in %d ms", loss.text, retryIn/Millisecond)}
}

func electionWithheldEvent(self bus.NodeID, epoch uint64) Event {
	return Event{Kind: EvElectionLost, Node: self, Epoch: epoch, Refusal: dataTooOld,
		Text: "not starting an election, because the primary may hold newer data. Restart the primary, or run CLUSTER FAILOVER FORCE here to accept the loss"}
}

func forceRefusedEvent(self bus.Member, base *bus.Rec) Event {
	return Event{Kind: EvElectionLost, Node: self.ID, Epoch: base.Epoch, Refusal: notInSet,
		Text: "CLUSTER FAILOVER FORCE is refused in strict mode, because " + lostOutsideSet(base, self.Inc).text +
			". Restart the primary, or run CLUSTER FAILOVER TAKEOVER here to lose the writes that this node lacks"}
}

// cacheGivenUpEvent says what a failover to the copy at own may lose. floor is zero if the voters do not know it.
func cacheGivenUpEvent(base *bus.Rec, own, floor bus.Position) Event {
	text := fmt.Sprintf("not waiting for the failed primary %s, because it has no data files. The writes after this node's copy (%s) may be lost",
		base.Primary.ID.Short(), own)
	if floor.Compare(own) > 0 {
		text += fmt.Sprintf("; the primary had reached %s", floor)
	}
	return Event{Kind: EvForfeit, Node: base.Primary.ID, Epoch: base.Epoch, Text: text}
}

func voteGrantedEvent(req *bus.VoteReq) Event {
	return Event{Kind: EvVoteGranted, Node: req.Cand.ID, Epoch: req.Epoch, Reason: req.Reason, Offset: req.Stat.Offset,
		Text: fmt.Sprintf("shard %s, candidate offset %d, reason: %s", req.Shard.Short(), req.Stat.Offset, describeReason(req.Reason))}
}

func voteRefusedEvent(req *bus.VoteReq, code RefusalCode, number int64) Event {
	why := code.describe()
	if format := refusalTexts[code].number; format != "" {
		why += " (" + fmt.Sprintf(format, number) + ")"
	}
	return Event{Kind: EvVoteRefused, Node: req.Cand.ID, Epoch: req.Epoch, Reason: req.Reason, Offset: req.Stat.Offset, Refusal: code,
		Text: fmt.Sprintf("%s, candidate offset %d, reason: %s", why, req.Stat.Offset, describeReason(req.Reason))}
}

func clusterStateEvent(epoch uint64, state topology.State, reason string) Event {
	return Event{Kind: EvClusterState, Epoch: epoch, State: state, StateReason: reason, Planned: reason == handingOver,
		Text: fmt.Sprintf("cluster state is %s %s", state, reason)}
}

func roleEvent(r RoleChange) Event {
	e := Event{Kind: EvRole, Node: r.Primary, Epoch: r.Epoch, Follows: !r.Primary.IsZero(), Text: r.Role.String()}
	if r.Promoted {
		e.Text += " (promoted)"
	}
	return e
}
