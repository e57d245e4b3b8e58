package script

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/lua"
)

// findScript returns the script of EVALSHA, or nil.
func (f *family) findScript(c *command.Ctx) *lua.Script {
	s := f.Engine.Find(c.Argv[1])
	if s == nil {
		if code := c.Host.PinnedCode(); code != nil {
			s, _ = f.Engine.Compile(code, false) // code that does not compile was never cached, so NOSCRIPT is right
		}
	}
	return s
}

// findFunction returns the function of FCALL, or nil, and the engine that has it. A pinned library that has since been replaced
// or deleted is loaded for this call only.
func (f *family) findFunction(c *command.Ctx) (*lua.Function, *lua.Engine) {
	fn, code := f.Engine.Libraries().Function(c.Argv[1]), c.Host.PinnedCode()
	if code == nil || fn != nil && fn.Library.Code == string(code) {
		return fn, f.Engine
	}
	e := f.Engine.Detached()
	_, _ = e.Load(code, false) // after an error, the function is not found
	return e.Libraries().Function(c.Argv[1]), e
}
