package dispatch

import (
	"math/bits"

	"github.com/sextantdb/sextant/resp/command"
)

// reasons is a set of conditions that can delay a command. Of several, the lowest bit decides what the command waits for.
type reasons uint16

const (
	loadBeginning    reasons = 1 << iota // a load that replaces the served data has just begun
	anyLoadBeginning                     // the same, or one during which the old data is served
	allPaused                            // CLIENT PAUSE ALL
	writesPaused                         // CLIENT PAUSE WRITE, or a Holder
	primaryChanging                      // the router refuses the command while this node gives up or takes over its shard
	slotFrozen                           // see FreezeSlots
	slotThrottled                        // see ThrottleSlots
	slotExclusive                        // a slot of the command has an exclusive Hold
	slotShared                           // or a shared one
	slotHeld                             // or one of any mode
	anySlotLocked                        // some slot has a shared or exclusive Hold
	anySlotExclusive                     // some slot has an exclusive Hold
	keyMoving                            // see HoldKeys
	snapshotFull                         // see ThrottleWrites
	backlogFull                          // see SetBacklog

	loadReasons      = loadBeginning | anyLoadBeginning
	pauseReasons     = allPaused | writesPaused
	migrationReasons = slotFrozen | slotThrottled
	holdReasons      = slotExclusive | slotShared | slotHeld | anySlotLocked | anySlotExclusive
)

// access is a set of properties of a command that can conflict with a reason.
type access uint8

const (
	accessAny         access = 1 << iota // every command has it
	accessWrite                          // it may change the data or the journal
	accessNoAsyncLoad                    // it would interfere with any load
	accessDrain                          // it lists the keys of a migrating slot, which may change its owner once it is empty
	accessFlush                          // it writes keys that it does not name
	accessScan                           // it reads keys that it does not name
	accessSnapshot                       // it adds to the memory of the running snapshot
	accessBacklog                        // it adds to the Backlog
)

// accessOf returns the properties that follow from a command's flags alone.
func accessOf(flags command.Flags) access {
	a := accessAny
	if writes(flags) {
		a |= accessWrite
	}
	if flags&command.NoAsyncLoading != 0 {
		a |= accessNoAsyncLoad
	}
	return a
}

func writes(flags command.Flags) bool { return flags&(command.Write|command.MayReplicate) != 0 }

// event is a change after which postponed commands are retried.
type event uint16

const (
	noEvent event = iota
	loadChanged
	pauseEnding // precedes pauseEnded; see retryPausedLocked
	pauseEnded
	throttlesChanged // or the routes
	slotUnlocked
	allUnlocked
	olderHoldsEnded // the exclusive holds that existed when the command arrived
	keysMoved
)

// waitRule says which commands a reason delays, and until when.
type waitRule struct {
	reason reasons
	delays access
	until  event
	// backpressure stops reading from a client that keeps sending, instead of closing it at the query buffer limit.
	backpressure bool
}

// waitRules has one entry for each reason, in the order of their bits.
var waitRules = [...]waitRule{
	{loadBeginning, accessAny, loadChanged, false},
	{anyLoadBeginning, accessNoAsyncLoad, loadChanged, false},
	{allPaused, accessAny, pauseEnded, false},
	{writesPaused, accessWrite, pauseEnded, false},
	{primaryChanging, accessAny, pauseEnded, false},
	{slotFrozen, accessAny, throttlesChanged, true},
	{slotThrottled, accessWrite, throttlesChanged, true},
	{slotExclusive, accessAny, slotUnlocked, true},
	{slotShared, accessWrite, slotUnlocked, true},
	{slotHeld, accessDrain, slotUnlocked, true},
	{anySlotLocked, accessFlush, allUnlocked, true},
	{anySlotExclusive, accessScan, olderHoldsEnded, true},
	{keyMoving, accessWrite, keysMoved, false},
	{snapshotFull, accessSnapshot, throttlesChanged, true},
	{backlogFull, accessBacklog, throttlesChanged, true},
}

// decide returns the first rule that delays a command while the reasons are active, or the zero rule.
func decide(active reasons, a access) waitRule {
	for ; active != 0; active &= active - 1 {
		if rule := waitRules[bits.TrailingZeros16(uint16(active))]; rule.delays&a != 0 {
			return rule
		}
	}
	return waitRule{}
}

func (r reasons) delay(a access) bool { return decide(r, a).until != noEvent }

// when returns r if active is set, and otherwise the empty set.
func (r reasons) when(active bool) reasons {
	if active {
		return r
	}
	return 0
}
