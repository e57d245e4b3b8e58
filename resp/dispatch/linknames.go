package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store/slot"
)

// The released names of the link protocol. Package forwarding documents them.

type (
	// Forwarder handles the requests of one endpoint client.
	Forwarder = forwarding.Forwarder
	// LinkContext says on whose behalf and how the following requests of a link run.
	LinkContext = forwarding.LinkContext
	// LinkFlags qualify the requests that follow a LinkContext.
	LinkFlags = forwarding.LinkFlags
	// Login says how a node lets clients log in as a user.
	Login = forwarding.Login
)

// The version, replies, pushes and reasons for declining.
const (
	LinkVersion    = forwarding.LinkVersion
	LinkDeclined   = forwarding.LinkDeclined
	LinkOverflow   = forwarding.LinkOverflow
	LinkParked     = forwarding.LinkParked
	LinkPublished  = forwarding.LinkPublished
	LinkFromNode   = forwarding.LinkFromNode
	LinkEvictable  = forwarding.LinkEvictable
	LinkForReads   = forwarding.LinkForReads
	LinkFromReader = forwarding.LinkFromReader
	LinkReport     = forwarding.LinkReport
	LinkHasScripts = forwarding.LinkHasScripts
	LinkNoScript   = forwarding.LinkNoScript
	LinkMustWait   = forwarding.LinkMustWait
	LinkHeld       = forwarding.LinkHeld
	LinkSkipped    = forwarding.LinkSkipped
	LinkClosing    = forwarding.LinkClosing
)

// The LinkFlags.
const (
	LinkChained     = forwarding.LinkChained
	LinkRESP3       = forwarding.LinkRESP3
	LinkAsking      = forwarding.LinkAsking
	LinkNoTouch     = forwarding.LinkNoTouch
	LinkUntracked   = forwarding.LinkUntracked
	LinkMayWait     = forwarding.LinkMayWait
	LinkSlot        = forwarding.LinkSlot
	LinkMulti       = forwarding.LinkMulti
	LinkUnwatch     = forwarding.LinkUnwatch
	LinkAllWrites   = forwarding.LinkAllWrites
	LinkAsNode      = forwarding.LinkAsNode
	LinkNoEvict     = forwarding.LinkNoEvict
	LinkReportHolds = forwarding.LinkReportHolds
	LinkSpan        = forwarding.LinkSpan
)

// AppendLinkScript encodes a request that loads a script. It gets no reply.
func AppendLinkScript(dst, body []byte) []byte { return forwarding.AppendLinkScript(dst, body) }

// AppendVersionRequest encodes a request for the version of slots.
func AppendVersionRequest(dst []byte, slots []slot.Slot) []byte {
	return forwarding.AppendVersionRequest(dst, slots)
}

// LinkScriptSlot returns the slot to which a declined script must be sent, if reason names one.
func LinkScriptSlot(reason resp.Error) (slot.Slot, bool) { return forwarding.LinkScriptSlot(reason) }

// MayForward returns a function that reports whether a user may open a link with this call, and keep it.
func MayForward(cmd *command.Command, argv [][]byte, nodeUser func() string) func(*acl.User) bool {
	return forwarding.MayForward(cmd, argv, nodeUser)
}

// LoginOf returns the Login of u.
func LoginOf(u *acl.User) Login { return forwarding.LoginOf(u) }

// RemoteUser returns this node's rules for a client that has logged in on another node, or the error for that client.
func RemoteUser(users *acl.List, name string, entry Login) (*acl.User, resp.Error) {
	return forwarding.RemoteUser(users, name, entry)
}
