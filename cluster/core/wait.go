package core

import (
	"fmt"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// waitNotice tells operators why this node does not replace its primary.
type waitNotice struct {
	*env
	members *membership // read only
	out     *output

	cause  waitCause
	since  Mono
	setAt  Mono
	logged bool
	shown  topology.ElectionWait
}

type waitCause struct {
	node bus.NodeID
	code RefusalCode
	text string
}

func (w *waitNotice) clear() {
	w.out.viewDirty = w.out.viewDirty || w.active()
	w.cause, w.shown = waitCause{}, topology.ElectionWait{}
}

// expire follows a step without a quorum of reports. The notice outlasts the new survey after a change of the voters.
func (w *waitNotice) expire() {
	if w.now-w.setAt > w.t()/2 {
		w.clear()
	}
}

func (w *waitNotice) active() bool { return !w.shown.Node.IsZero() }

// set records that the candidate own waits for o. It omits the short waits of an ordinary failover, and logs each cause once.
func (w *waitNotice) set(all *shardCopies, own, o *rankedCopy) {
	cause := causeOfWait(all, own, o)
	w.setAt = w.now
	if cause != w.cause {
		w.cause, w.since, w.logged = cause, w.now, false
	}
	if w.now-w.since < w.retryEvery() {
		return
	}
	notice := topology.ElectionWait{Node: cause.node, Text: fmt.Sprintf("waiting for %s: %s. %s", w.name(cause.node), cause.text, w.waysOut(all, own, o))}
	notice.OutsideSet = all.strict && !all.rules.eligible(all.rec, own.member)
	w.out.viewStale = w.out.viewStale || notice != w.shown
	w.shown = notice
	if !w.logged {
		w.logged, w.out.viewDirty = true, true
		w.out.refuse("election", string(cause.code))
		w.out.emit(Event{Kind: EvElectionLost, Node: w.self, Epoch: all.rec.Epoch, Refusal: cause.code, Text: notice.Text})
	}
}

func causeOfWait(all *shardCopies, own, o *rankedCopy) waitCause {
	because := func(code RefusalCode, text string) waitCause { return waitCause{o.member.ID, code, text} }
	switch {
	case own.prospect == never:
		return because(notInSet, "the waiting replica has cluster-replica-no-failover set, or has diverged from its primary")
	case o.restored:
		return because(primaryRestored, "its data files were replaced for a restore")
	case o.evidence == indirect:
		return because(memberMayReturn, "it may hold newer data, and only other nodes can reach it")
	case o.prospect == ready:
		return because(betterSibling, "it is the better candidate")
	case o.prospect == later:
		return because(memberLoading, "it may hold newer data, but is loading, stalled, stopping or cut off from the voters")
	case o.damaged:
		return because(damagedHoldsMore, "its damaged data files may hold newer data")
	case o.exit != nil && !o.exit.Saved:
		return because(dataTooOld, "it has shut down without saving, and any earlier data files may hold newer data")
	case o.exit != nil:
		return because(dataTooOld, "it has shut down and may hold newer data")
	case o.evidence != unknown:
		return because(betterSibling, "it holds newer data, but has cluster-replica-no-failover set, has diverged or keeps failing to load")
	case all.missing(own) == nil:
		return because(betterCopyMayReturn, "it is unreachable and may hold newer data; the wait ends within two node timeouts")
	case o.member.ID == all.rec.Primary.ID:
		return because(dataTooOld, "it was the last primary, is unreachable and may hold newer data")
	}
	return because(memberMayReturn, "it is unreachable and may hold newer data")
}

// waysOut names the best copy that can serve now, and what promoting it would lose.
func (w *waitNotice) waysOut(all *shardCopies, own, o *rankedCopy) string {
	best := own
	for _, c := range all.copies {
		if c.servable && all.precedence(c, best) > 0 {
			best = c
		}
	}
	takeover := fmt.Sprintf("CLUSTER FAILOVER TAKEOVER on %s serves that node's copy (%s)", w.name(best.member.ID), best.position)
	if best == o {
		return takeover + " and loses any later writes that unreachable nodes hold"
	}
	patient, loss := "Waiting", "any later writes"
	if o.damaged {
		patient = "Repairing the files"
	} else if o.prospect == never {
		patient = "Bringing that node back"
	}
	if o.position.Compare(best.position) > 0 && (o.exit == nil || o.exit.Saved) {
		loss = fmt.Sprintf("the later writes, up to %s", o.position)
	}
	return fmt.Sprintf("%s keeps the data that it holds. %s and loses %s", patient, takeover, loss)
}

func (w *waitNotice) name(id bus.NodeID) string {
	row := &w.members.find(id).row
	return fmt.Sprintf("%s (%s:%d)", id.Short(), topology.Word(row.IP), row.Port)
}
