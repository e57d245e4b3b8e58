package forwarding

import (
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// The link protocol extends RESP with a context request and a declined reply. docs/internals/formats.md describes it.
const (
	// LinkVersion is the version of the link protocol.
	LinkVersion = 1
	// LinkDeclined starts a one-line reply which guarantees that the request did not run. The line is the reason. No command
	// can produce this type of reply, unlike an error.
	LinkDeclined byte = '^'
	// LinkOverflow starts a one-line reply which replaces one that has exceeded the output limit. The request has run.
	LinkOverflow byte = '&'
	// LinkDeferred starts a line with a number. The replies to that many requests come later, and the next reply overtakes them.
	LinkDeferred byte = '<'
	// LinkResumed is a line which says that the next reply is that of the oldest request of LinkDeferred.
	LinkResumed byte = '@'
	// LinkParked is the first element of the push which says that the request is blocked. The others, if any, are a request
	// that resumes it.
	LinkParked = "parked"
	// LinkPublished is the push which says that the running script has published a message. A script in a transaction sends none.
	LinkPublished = "published"
	// LinkFromNode is the Addr of a context whose Name is the id of the entry node. No client has this address.
	LinkFromNode = "node"
	// LinkEvictable is the Addr of a context which says that a client has sent the following script with EVAL, so that the receiver may
	// evict it.
	LinkEvictable = "eval"
	// LinkForReads is the Addr of a context which says that a replica may serve all further requests of the link.
	LinkForReads = "reads"
	// LinkFromReader is the Addr of a context which says that the next context is that of a client of the reader port. A link with
	// LinkForReads does not need it.
	LinkFromReader = "reader"
	// LinkDefers is the Addr of a context which says that the entry node understands LinkDeferred and LinkResumed on this link.
	LinkDefers = "defers"
	// LinkReport is the Addr of a context whose request is answered with the state of the receiver's copy. That request is a PING.
	LinkReport = "report"
	// LinkHasScripts is the Addr of a context which says that the entry node can send the scripts of the next client context, so the
	// receiver answers LinkNoScript if it lacks one. It precedes LinkFromReader.
	LinkHasScripts = "scripts"

	// LinkMustWait declines a request that would have to wait, unless it has LinkMayWait.
	LinkMustWait resp.Error = "TRYAGAIN the request would have to wait"
	// LinkHeld replaces LinkMustWait after LinkReportHolds if the request would wait for a transaction on one of its slots.
	LinkHeld resp.Error = "TRYAGAIN a transaction holds the slot"
	// LinkNoScript declines a request after LinkHasScripts.
	LinkNoScript resp.Error = "TRYAGAIN a script is missing"
	// LinkSkipped declines a request that follows a declined one in its batch, or too many bytes of replies.
	LinkSkipped resp.Error = "TRYAGAIN the rest of the batch was skipped"
	// LinkClosing declines every unanswered request. The node discards all further input, and the entry node closes the link.
	LinkClosing resp.Error = "CLUSTERDOWN the node is shutting down"
)

// mark is the meaning of a context's Addr.
type mark uint8

const (
	markNone mark = iota // the address of a client
	markFromNode
	markEvictable
	markForReads
	markFromReader
	markReport
	markHasScripts
	markDefers
)

func markOf(addr []byte) mark {
	switch string(addr) {
	case LinkFromNode:
		return markFromNode
	case LinkEvictable:
		return markEvictable
	case LinkForReads:
		return markForReads
	case LinkFromReader:
		return markFromReader
	case LinkReport:
		return markReport
	case LinkHasScripts:
		return markHasScripts
	case LinkDefers:
		return markDefers
	}
	return markNone
}

// LinkFlags qualify the requests that follow a LinkContext.
type LinkFlags uint16

const (
	LinkChained   LinkFlags = 1 << iota // they continue the current batch instead of starting one
	LinkRESP3                           // the replies use RESP3
	LinkAsking                          // as after ASKING
	LinkNoTouch                         // as after CLIENT NO-TOUCH ON
	LinkUntracked                       // their reads are not tracked
	LinkMayWait                         // they may wait for a pause or a migration
	LinkSlot                            // without keys, they are routed by LinkContext.Slot
	LinkMulti                           // the next LinkContext.Queued requests form a transaction, and EXEC follows
	LinkUnwatch                         // the link's watches end first
	LinkAllWrites                       // WAIT covers all writes of the node so far
	LinkAsNode                          // they run with all permissions instead of as LinkContext.User
	LinkNoEvict                         // as after CLIENT NO-EVICT ON
)

// These flags lie above the bits of LinkContext.Login.
const (
	LinkReportHolds LinkFlags = 1 << 14 // see LinkHeld
	LinkSpan        LinkFlags = 1 << 15 // they may use any slots that the receiver owns
)

// loginShift locates LinkContext.Login, which has two bits, in the encoded flags.
const loginShift = 12

// LinkContext says on whose behalf and how the following requests of a link run.
type LinkContext struct {
	Flags      LinkFlags
	Slot       slot.Slot
	DB         int
	Queued     int
	ElapsedMs  int64  // is subtracted from the timeout of a blocking command
	User       string // the client's; the empty name is a valid one
	Addr, Name string // of the client, for logs
	Login      Login  // of User on the entry node
	// Command, with LinkAsNode and a Login, is the lower-case name of the client's command that the requests serve. The receiver
	// refuses them unless User may run it there.
	Command string
}

// contextHeader is the size of the fixed part: a zero byte, flags, slot, database, queued, elapsed time, and the lengths of Addr and
// Name.
const contextHeader = 1 + 2 + 2 + 4 + 4 + 8 + 1 + 1

// Append encodes the context as a request of one word.
func (x *LinkContext) Append(dst []byte) []byte {
	addr, name := x.Addr[:min(len(x.Addr), 255)], x.Name[:min(len(x.Name), 255)]
	tail := x.User
	if x.Command != "" {
		tail = x.Command + " " + x.User
	}
	dst = append(dst, "*1\r\n$"...)
	dst = strconv.AppendInt(dst, int64(contextHeader+len(addr)+len(name)+len(tail)), 10)
	dst = append(dst, '\r', '\n', 0)
	dst = binary.LittleEndian.AppendUint16(dst, uint16(x.Flags)|uint16(x.Login)<<loginShift)
	dst = binary.LittleEndian.AppendUint16(dst, x.Slot)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(x.DB))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(x.Queued))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(x.ElapsedMs))
	dst = append(dst, byte(len(addr)), byte(len(name)))
	dst = append(append(append(dst, addr...), name...), tail...)
	return append(dst, '\r', '\n')
}

// linkScriptWord starts the request of AppendLinkScript.
const linkScriptWord = "\x01"

// AppendLinkScript encodes a request that loads a script. It gets no reply.
func AppendLinkScript(dst, body []byte) []byte {
	return resp.AppendCommand(dst, []byte(linkScriptWord), body)
}

func isLinkContext(argv [][]byte) bool { return len(argv) == 1 && len(argv[0]) > 0 && argv[0][0] == 0 }

// parse decodes the word that Append wrote. The strings are returned separately, so that they need no allocation.
func (x *LinkContext) parse(b []byte) (addr, name, user []byte, ok bool) {
	if len(b) < contextHeader {
		return nil, nil, nil, false
	}
	addrEnd := contextHeader + int(b[contextHeader-2])
	nameEnd := addrEnd + int(b[contextHeader-1])
	if len(b) < nameEnd {
		return nil, nil, nil, false
	}
	le := binary.LittleEndian
	flags := LinkFlags(le.Uint16(b[1:]))
	x.Flags, x.Login, x.Slot = flags&^(3<<loginShift), Login(flags>>loginShift&3), le.Uint16(b[3:])
	x.DB, x.Queued, x.ElapsedMs = int(int32(le.Uint32(b[5:]))), int(int32(le.Uint32(b[9:]))), int64(le.Uint64(b[13:]))
	return b[contextHeader:addrEnd], b[addrEnd:nameEnd], b[nameEnd:], x.Slot < slot.Count && x.DB >= 0 && x.Queued >= 0 && x.ElapsedMs >= 0
}

// linkVersionWord starts the request of AppendVersionRequest.
const linkVersionWord = "\x02"

// AppendVersionRequest encodes a request for the version of slots. Two equal integer replies on one link prove that the node served
// the slots at both times, that no transaction was about to write them, and that their keys did not change in between. The rest
// of the batch may use only these slots.
func AppendVersionRequest(dst []byte, slots []slot.Slot) []byte {
	list := make([]byte, 0, 256)
	for _, s := range slots {
		list = binary.LittleEndian.AppendUint16(list, s)
	}
	return resp.AppendCommand(dst, []byte(linkVersionWord), list)
}

const linkScriptSlot = "TRYAGAIN the script uses slot "

// ScriptSlotError declines a script that must be sent to the owner of a slot.
func ScriptSlotError(s slot.Slot) resp.Error {
	return resp.Error(linkScriptSlot + strconv.Itoa(int(s)))
}

// LinkScriptSlot is the inverse of ScriptSlotError.
func LinkScriptSlot(reason resp.Error) (slot.Slot, bool) {
	digits, ok := strings.CutPrefix(string(reason), linkScriptSlot)
	s, valid := slot.Parse([]byte(digits))
	return s, ok && valid
}

// retryable reports whether a refusal says that another node, or this node a little later, may run the request.
func retryable(err resp.Error) bool {
	switch err.Code() {
	case "MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "CROSSSLOT", "LOADING", "READONLY", "MASTERDOWN", "NOREPLICAS":
		return err != resp.ErrStandby
	}
	return false
}

func writeDeclined(out *resp.Writer, reason resp.Error) {
	out.RawString(string(LinkDeclined) + string(reason) + "\r\n")
}
