package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// output collects the messages, saves, events and replies of the current step. It is the only way for a
// component to act on the outside. Machine.finish turns it into Effects.
type output struct {
	*env
	members *membership  // for message headers
	chosen  *chosenState // for message headers

	effects Effects
	selfBox []*bus.Msg // messages to this node; Machine.drain delivers them
	sent    [bus.Kinds]uint64

	dirty    map[string]bool // keys of the state records to save; true if the save must be synced
	saveAll  bool
	saveTok  uint64 // of the last save issued
	savedTok uint64 // of the last save completed
	saves    saveQueue

	refusals  []topology.Refusal // sorted by name
	dropsSeen []string           // at most maxDropsSeen, oldest first

	viewDirty bool // publish a view now
	viewStale bool // only times and offsets have changed: publish within a second
	roleDirt  bool
	peersDirt bool
}

const maxDropsSeen = 256

func (o *output) header(voterVer uint64) bus.Header {
	return bus.Header{Cluster: o.cluster, From: o.self, Inc: o.inc, Boot: o.life, VoterVer: voterVer,
		SlotVer: o.chosen.slots.ver, Epoch: o.epoch, Table: o.members.hash, Protocol: bus.Protocol2, Site: o.cfg.Site,
		Saves: o.saves.performed.count, SavesAtBoot: o.saves.atBoot, Release: bus.Release}
}

// send queues a message in the newest known version of the voter configuration.
func (o *output) send(to bus.NodeID, body bus.Body) { o.sendVer(to, body, o.chosen.voterVer) }

// sendVer queues a message in the given version. A voter answers in the version that it has installed.
func (o *output) sendVer(to bus.NodeID, body bus.Body, ver uint64) {
	if o.probation.active && body.Kind() != bus.KindOlder {
		return // any other message would announce this process
	}
	if p := o.members.find(to); p != nil && p.outdated {
		return
	}
	msg := &bus.Msg{Header: o.header(ver), Body: body}
	if to == o.self {
		o.selfBox = append(o.selfBox, msg)
		return
	}
	o.sent[body.Kind()]++
	o.effects.Send = append(o.effects.Send, Envelope{To: to, Msg: msg, Early: early(body.Kind())})
}

// early reports whether a message may be sent before the step's save is durable. That is safe for these requests of a
// proposer, because they contain no promise. If the proposer is a voter too, it announces no result until its own vote
// is saved.
func early(k bus.Kind) bool {
	return k == bus.KindSlotPrepare || k == bus.KindSlotAccept || k == bus.KindVoteReq
}

// sendUrgent sends a message that may overtake pending saves, if those up to tok are complete. The message must depend
// only on those saves and on this node's identity; see saves.go.
func (o *output) sendUrgent(to bus.NodeID, body bus.Body, ver, tok uint64) {
	o.sendVer(to, body, ver)
	if queued := o.effects.Send; len(queued) > 0 {
		if last := &queued[len(queued)-1]; last.To == to && last.Msg.Body == body {
			last.Urgent = o.cfg.AsyncSaves && o.durable(tok)
		}
	}
}

func (o *output) toVoters(body bus.Body) {
	for _, v := range o.chosen.voters {
		o.send(v, body)
	}
}

// save makes a state record durable before the step's messages leave. persist.go lists the keys.
func (o *output) save(key string) { o.dirty[key] = true }

// saveSoon writes a state record at once and syncs it later, so it survives a process crash but perhaps not a power
// failure. It is for state that other nodes can send again, or whose loss the operator can see.
func (o *output) saveSoon(key string) {
	if !o.dirty[key] {
		o.dirty[key] = false
	}
}

// nextSave returns the token of the save that will hold every change made so far.
func (o *output) nextSave() uint64 { return o.saveTok + uint64(b2i(len(o.dirty) > 0 || o.saveAll)) }

// queued returns for how long the messages that are not urgent have been waiting for the disk.
func (o *output) queued() Mono { return o.saves.lag(o.now) }

// durable reports whether the save with this token is complete. A synchronous driver completes each
// save before it performs any other effect.
func (o *output) durable(tok uint64) bool { return !o.cfg.AsyncSaves || tok <= o.savedTok }

// seeEpoch raises the highest epoch seen. The save need not be synced, because the safety of this node's own elections
// rests on office.fence, which is.
func (o *output) seeEpoch(epoch uint64) {
	if epoch > o.epoch {
		o.epoch, o.viewStale = epoch, true
		o.saveSoon("self")
	}
}

func (o *output) emit(e Event) {
	e.Shard = o.shard()
	o.effects.Events = append(o.effects.Events, e)
}

// event emits an event that needs no fields besides the node and the epoch.
func (o *output) event(k EventKind, node bus.NodeID, epoch uint64, format string, args ...any) {
	o.emit(Event{Kind: k, Node: node, Epoch: epoch, Text: fmt.Sprintf(format, args...)})
}

// refuse counts a refusal for CLUSTER INFO, and emits an event if its detail has changed.
func (o *output) refuse(name, detail string) {
	i, known := slices.BinarySearchFunc(o.refusals, name, func(r topology.Refusal, name string) int { return strings.Compare(r.Name, name) })
	if !known {
		o.refusals = slices.Insert(o.refusals, i, topology.Refusal{Name: name})
	}
	r := &o.refusals[i]
	r.Count++
	if r.Detail != detail {
		r.Detail = detail
		o.event(EvRefusal, bus.NodeID{}, 0, "%s: %s", name, detail)
	}
	o.viewStale = true
}

// dropped reports an ignored message, once for each sender and reason.
func (o *output) dropped(from bus.NodeID, why string) { o.reportOnce(EvDropped, from, why) }

func (o *output) reportOnce(kind EventKind, from bus.NodeID, why string) {
	key := from.Short() + why
	if slices.Contains(o.dropsSeen, key) {
		return
	}
	if len(o.dropsSeen) >= maxDropsSeen {
		o.dropsSeen = slices.Delete(o.dropsSeen, 0, 1)
	}
	o.dropsSeen = append(o.dropsSeen, key)
	o.event(kind, from, 0, "%s", why)
}

// reply answers an admin command with an error, or with OK if err is empty. Token 0 expects no reply.
func (o *output) reply(tok uint64, err string) {
	if err == "" {
		o.replyText(tok, "OK")
	} else if tok != 0 {
		o.effects.Replies = append(o.effects.Replies, AdminReply{Tok: tok, Err: err})
	}
}

func (o *output) replyText(tok uint64, text string) {
	if tok != 0 {
		o.effects.Replies = append(o.effects.Replies, AdminReply{Tok: tok, Text: text})
	}
}
