package barrier

import (
	"math/bits"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/calls"
)

// Reasons is a set of conditions that can delay a command. Of several, the lowest bit decides what the command waits for.
type Reasons uint16

const (
	LoadBeginning    Reasons = 1 << iota // a load that replaces the served data has just begun
	AnyLoadBeginning                     // the same, or one during which the old data is served
	allPaused                            // CLIENT PAUSE ALL
	writesPaused                         // CLIENT PAUSE WRITE, or a Holder
	PrimaryChanging                      // the router refuses the command while this node gives up or takes over its shard
	SlotFrozen                           // see FreezeSlots
	slotThrottled                        // see ThrottleSlots
	slotExclusive                        // a slot of the command has an exclusive Hold
	slotShared                           // or a shared one
	slotHeld                             // or one of any mode
	anySlotLocked                        // some slot has a shared or exclusive Hold
	anySlotExclusive                     // some slot has an exclusive Hold
	KeyMoving                            // see HoldKeys
	SnapshotFull                         // see ThrottleWrites
	BacklogFull                          // see SetBacklog
	WindowFull                           // the replicas are too far behind for this write; the caller decides that, and calls Rerouted

	LoadReasons      = LoadBeginning | AnyLoadBeginning
	PauseReasons     = allPaused | writesPaused
	migrationReasons = SlotFrozen | slotThrottled
	HoldReasons      = slotExclusive | slotShared | slotHeld | anySlotLocked | anySlotExclusive
)

// Access is a set of properties of a command that can conflict with a reason.
type Access uint8

const (
	AccessAny         Access = 1 << iota // every command has it
	accessWrite                          // it may change the data or the journal
	accessNoAsyncLoad                    // it would interfere with any load
	AccessDrain                          // it lists the keys of a migrating slot, which may change its owner once it is empty
	AccessFlush                          // it writes keys that it does not name
	AccessScan                           // it reads keys that it does not name
	AccessSnapshot                       // it adds to the memory of the running snapshot
	AccessBacklog                        // it adds to the Backlog
)

// AccessOf returns the properties that follow from a command's flags alone.
func AccessOf(flags command.Flags) Access {
	a := AccessAny
	if calls.Writes(flags) {
		a |= accessWrite
	}
	if flags&command.NoAsyncLoading != 0 {
		a |= accessNoAsyncLoad
	}
	return a
}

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
	reason Reasons
	delays Access
	until  event
	// backpressure stops reading from a client that keeps sending, instead of closing it at the query buffer limit.
	backpressure bool
}

// waitRules has one entry for each reason, in the order of their bits.
var waitRules = [...]waitRule{
	{LoadBeginning, AccessAny, loadChanged, false},
	{AnyLoadBeginning, accessNoAsyncLoad, loadChanged, false},
	{allPaused, AccessAny, pauseEnded, false},
	{writesPaused, accessWrite, pauseEnded, false},
	{PrimaryChanging, AccessAny, pauseEnded, false},
	{SlotFrozen, AccessAny, throttlesChanged, true},
	{slotThrottled, accessWrite, throttlesChanged, true},
	{slotExclusive, AccessAny, slotUnlocked, true},
	{slotShared, accessWrite, slotUnlocked, true},
	{slotHeld, AccessDrain, slotUnlocked, true},
	{anySlotLocked, AccessFlush, allUnlocked, true},
	{anySlotExclusive, AccessScan, olderHoldsEnded, true},
	{KeyMoving, accessWrite, keysMoved, false},
	{SnapshotFull, AccessSnapshot, throttlesChanged, true},
	{BacklogFull, AccessBacklog, throttlesChanged, true},
	{WindowFull, accessWrite, throttlesChanged, true},
}

// decide returns the first rule that delays a command while the reasons are active, or the zero rule.
func decide(active Reasons, a Access) waitRule {
	for ; active != 0; active &= active - 1 {
		if rule := waitRules[bits.TrailingZeros16(uint16(active))]; rule.delays&a != 0 {
			return rule
		}
	}
	return waitRule{}
}

// Delay reports whether one of the reasons delays a command.
func (r Reasons) Delay(a Access) bool { return decide(r, a).until != noEvent }

// When returns r if active is set, and otherwise the empty set.
func (r Reasons) When(active bool) Reasons {
	if active {
		return r
	}
	return 0
}
