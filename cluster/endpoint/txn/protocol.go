package txn

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/store/slot"
)

// ID identifies one attempt to run a unit. Origin is random for each process.
type ID struct{ Origin, Seq uint64 }

func (id ID) String() string { return fmt.Sprintf("%016x-%d", id.Origin, id.Seq) }

// ParseID reads the result of ID.String.
func ParseID(text string) (id ID, ok bool) {
	origin, seq, _ := strings.Cut(text, "-")
	var originErr, seqErr error
	id.Origin, originErr = strconv.ParseUint(origin, 16, 64)
	id.Seq, seqErr = strconv.ParseUint(seq, 10, 64)
	return id, originErr == nil && seqErr == nil
}

func (id ID) compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Origin, other.Origin), cmp.Compare(id.Seq, other.Seq))
}

// Call is one command and its database.
type Call struct {
	DB   int      `json:"db"`
	Argv [][]byte `json:"argv"`
}

// Size returns the total length of the arguments of calls.
func Size(calls []Call) (bytes int64) {
	for _, c := range calls {
		for _, arg := range c.Argv {
			bytes += int64(len(arg))
		}
	}
	return bytes
}

// ScriptEnv is what the scripts of a unit depend on besides the data. A shard fixes it when it grants the hold, so that a failover,
// SCRIPT FLUSH or a change of a library or user cannot take away a part of the unit. It is immutable.
type ScriptEnv struct {
	// Scripts are the scripts of EVALSHA by SHA-1, and Libraries the libraries of FCALL by function name. Names are in lower case.
	Scripts   map[string][]byte `json:"scripts,omitempty"`
	Libraries map[string][]byte `json:"libraries,omitempty"`
	// Permissions are the ACL rules of User, or empty if the user may do everything.
	User        []byte `json:"user"`
	Permissions []byte `json:"permissions,omitempty"`
	// Reader is Lock.Reader. It is not stored, because it affects only a reply.
	Reader bool `json:"-"`
}

// size returns the bytes in e, which may be nil.
func (e *ScriptEnv) size() (bytes int64) {
	if e == nil {
		return 0
	}
	for _, codes := range []map[string][]byte{e.Scripts, e.Libraries} {
		for _, code := range codes {
			bytes += int64(len(code))
		}
	}
	return bytes + int64(len(e.Permissions))
}

// Limits bound the memory of a unit. They come from the entry node and apply to the whole unit, so they do not depend on which
// shards own its slots.
type Limits struct {
	// OperandBytes bounds the total size of the operands, and ReadBytes that of the replies to Lock.Reads. A shard refuses a hold
	// that exceeds them. In a Lock, they are what the earlier shards have left.
	OperandBytes, ReadBytes int64
	// LateReadBytes bounds the reply to each read that follows a write to its slot. Such a read runs after the decision, so an
	// error replaces a longer reply.
	LateReadBytes int64
}

// Kind is the type of a Request.
type Kind uint8

// A Hold, Confirm, Prepare or Decide is sent at most once for an ID. The others may be repeated.
const (
	Hold    Kind = iota + 1 // take Lock
	Confirm                 // release the hold, and answer OK if its reads were current and survive a failover
	Prepare                 // store Calls as an intent
	Decide                  // run Calls, and record the decision if there are Others
	Apply                   // run the intent
	Release                 // drop the hold and the intent
	Forget                  // drop the decision
	Inquire                 // answer OK if the unit was decided, or else prevent that and answer Aborted
)

// Request is a message to a participant.
type Request struct {
	Kind Kind
	ID   ID
	// Slot is the slot that the receiver of Apply or Inquire must own.
	Slot slot.Slot
	Lock *Lock
	// Then is a Confirm, Prepare or Decide that follows a successful Hold at once, which saves a round trip.
	Then  Kind
	Calls []Call
	// Home is a slot of the home shard, and Others has a slot of each shard with an intent.
	Home   slot.Slot
	Others []slot.Slot
	// Receives says that the Calls of a Prepare or Decide store a value that another shard gives up.
	Receives bool
	// Also are further units that a Forget applies to.
	Also []ID
	// Recovery is set if the sender is a participant.
	Recovery bool
}

// Lock describes the hold of one unit on one shard.
type Lock struct {
	Slots []slot.Slot
	// Exclusive makes all other commands on the slots wait. Otherwise only writes wait.
	Exclusive bool
	// Reads run when the hold is granted.
	Reads []Call
	// Watched are the slots of watched keys, which must be unchanged.
	Watched []slot.Slot
	// Operands name keys, as the only argument, whose values will be copied.
	Operands []Call
	// Checks are the client's commands that concern this shard. User must be allowed to run them, and the shard must admit them.
	Checks []Call
	// Grows makes the Checks fail on a shard that is out of memory.
	Grows bool
	// Full admits a script among the Checks even if the shard is out of memory. The entry node then runs the script on
	// copies of its keys, with the restrictions of a server that is out of memory.
	Full bool
	// Reader says that the client is connected to a reader port.
	Reader bool
	// Scripts are the scripts of EVALSHA calls that the entry node knows.
	Scripts [][]byte
	Limits  Limits
	User    string
	Login   uint8 // the dispatch.Login of User on the entry node
	Proto   int
	// Extension is added to Timeouts.Hold for this unit.
	Extension time.Duration
	// Order is that of the attempt. Only a hold InTurn waits for its slots.
	Order Order
	// Groups is the digest of the key groups by which the sender has computed Slots. The shard must have the same.
	Groups uint64
}

// Status is the result of a Request.
type Status uint8

const (
	// OK means that the request succeeded.
	OK Status = iota + 1
	// Retry means that the request had no effect, because it did not reach a primary that could serve it. Response.Err, if set, is
	// the error for a client that gives up.
	Retry
	// Busy means that the request had no effect, because the slots are in use, moving or paused.
	Busy
	// Changed means that a watched key has changed.
	Changed
	// Failed means that the shard refuses the unit with Response.Err.
	Failed
	// Aborted means that the unit was not decided and never will be.
	Aborted
	// Lost means that the request may or may not have taken effect.
	Lost
)

// Response answers a Request.
type Response struct {
	Status Status
	Err    string
	// Reads and Results are the RESP replies to Lock.Reads and Request.Calls. An Apply has no Results if they were lost.
	Reads, Results [][]byte
	// OperandBytes is the size of Lock.Operands.
	OperandBytes int64
	// NowMs is the Unix time at which the hold was granted. All commands of the unit run at that time on that shard.
	NowMs int64
	// Env is set by Shard.Acquire if the unit has a script on that shard. It is not sent.
	Env *ScriptEnv
	// Epoch is set when a hold is granted, and is unrelated to the epoch of elections. It changes when this primary
	// answers an Inquire with Aborted, and whenever another primary may have done so for its slots; see holdAtOnce.
	Epoch uint64
	// Blocked has the slot, if there is one, for which a Hold has waited in vain.
	Blocked []slot.Slot
}

// Timeouts are the time limits of the protocol. Safety does not depend on them.
type Timeouts struct {
	// Hold is how long a participant waits for the coordinator, and the coordinator for an answer before the decision.
	Hold time.Duration
	// Finish is how long the coordinator waits for the decision, and then for the results.
	Finish time.Duration

	// Read and Extension apply to one attempt, and may be 0. Read is how long the coordinator waits for a Hold with reads, if that
	// is longer than Hold. The earlier holds may time out meanwhile, but the answer shows how much time the next attempt needs.
	// Extension is added to Hold.
	Read, Extension time.Duration
}

// Next returns the limits for the attempt after one that ended with r. If its reads were slow enough to let a hold time out, the
// next attempt gets twice their time. A large or slow unit that has used up its extension also gets twice its time.
func (t Timeouts) Next(r Result) Timeouts {
	if r.Status == Retry && t.Extension > 0 && r.Elapsed >= t.Hold+t.Extension {
		t.Extension = min(2*r.Elapsed, t.Finish)
	}
	if r.Status == Retry && r.ReadTime > t.Hold/2 {
		t.Extension = min(max(t.Extension, 2*r.ReadTime), t.Finish)
	}
	return t
}

// LargeBytes is the size from which the time to transfer and journal a unit matters.
const LargeBytes = 1 << 20

// ForSize returns the limits for the first attempt of u, which allow for 10 MB per second.
func (t Timeouts) ForSize(u *Unit) Timeouts {
	t.Extension = min(time.Duration(u.size()/LargeBytes)*100*time.Millisecond, t.Finish)
	return t
}

// TimeoutsFor derives the limits from cluster-node-timeout.
func TimeoutsFor(nodeTimeout time.Duration) Timeouts {
	return Timeouts{Hold: min(max(nodeTimeout/2, 250*time.Millisecond), 2*time.Second), Finish: 2*nodeTimeout + time.Second}
}

// queue is how long a Hold waits for its slots.
func (t Timeouts) queue() time.Duration { return t.Hold / 2 }

// Retry is the delay before an Apply or Inquire is repeated, and the longest interval between calls of Participant.Tick.
func (t Timeouts) Retry() time.Duration { return min(t.Hold/8, 50*time.Millisecond) }

// Rule names a rule of the protocol, so that the simulator can switch it off and show what it prevents.
type Rule uint8

const (
	// RuleExclusion keeps other units off a held slot.
	RuleExclusion Rule = iota + 1
	// RuleConfirm makes a shard that was only read confirm its hold, its lease and the data.
	RuleConfirm
	// RuleCommitIntent commits an intent before the home may decide.
	RuleCommitIntent
	// RuleCommitDecision commits a decision before any shard learns of it.
	RuleCommitDecision
	// RuleCommitApply commits the effects of an intent before the home may forget the decision.
	RuleCommitApply
	// RuleCommitAbort journals and commits an abort before the home reports it.
	RuleCommitAbort
	// RuleOwnerAborts lets only the owner of the home slot report an abort.
	RuleOwnerAborts
	// RuleOwnerApplies lets only the owner of a slot report that it has no intent left.
	RuleOwnerApplies
	// RuleReleaseOnAbort drops the home's hold when it reports an abort, so that a late Decide fails.
	RuleReleaseOnAbort
	// RuleInherit makes a new primary hold the slots of its intents before it serves.
	RuleInherit
	// RuleKeepSlots keeps a slot with a hold or an intent from moving.
	RuleKeepSlots
	// RuleKeepHome keeps the home slot of a decision from moving.
	RuleKeepHome
	// RuleEpoch changes the epoch with each reported abort, so that a hold that arrives after it leads to no decision.
	RuleEpoch
)
