package script

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/lua"
)

// pinningHost is a Host that runs commands some time after it has accepted them, possibly on another node. It keeps the code that
// EVALSHA and FCALL referred to at that time.
type pinningHost interface {
	// PinnedCode returns the script or library of the running command, or nil.
	PinnedCode() []byte
}

func pinnedCode(c *command.Ctx) []byte {
	if h, ok := c.Host.(pinningHost); ok {
		return h.PinnedCode()
	}
	return nil
}

// findScript returns the script of EVALSHA, or nil.
func (f *family) findScript(c *command.Ctx) *lua.Script {
	s := f.Engine.Find(c.Argv[1])
	if s == nil {
		if code := pinnedCode(c); code != nil {
			s, _ = f.Engine.Compile(code, false) // code that does not compile was never cached, so NOSCRIPT is right
		}
	}
	return s
}

// findFunction returns the function of FCALL, or nil, and the engine that has it. A pinned library that has since been replaced
// or deleted is loaded for this call only.
func (f *family) findFunction(c *command.Ctx) (*lua.Function, *lua.Engine) {
	fn, code := f.Engine.Libraries().Function(c.Argv[1]), pinnedCode(c)
	if code == nil || fn != nil && fn.Library.Code == string(code) {
		return fn, f.Engine
	}
	e := f.Engine.Detached()
	_, _ = e.Load(code, false) // after an error, the function is not found
	return e.Libraries().Function(c.Argv[1]), e
}

// forwardingHost is a Host that loads the scripts which clients have sent to other nodes.
type forwardingHost interface {
	// LoadsEvictable reports whether the running SCRIPT LOAD stands for an EVAL, whose script may be evicted.
	LoadsEvictable() bool
}

func loadsEvictable(c *command.Ctx) bool {
	h, ok := c.Host.(forwardingHost)
	return ok && h.LoadsEvictable()
}
