package conn

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
)

func (f *family) importSource(c *command.Ctx) {
	if !command.Is(c.Argv[2], "OFF") && (f.ImportMode == nil || !f.ImportMode()) {
		c.Fail("ERR Server is not in import mode")
		return
	}
	flagCommand(session.ImportSource)(c)
}

func (f *family) importStream(c *command.Ctx) {
	if f.BeginImportStream == nil {
		c.Fail("ERR Import streams are not supported")
		return
	}
	if len(c.Argv) > 3 || len(c.Argv) == 3 && !command.Is(c.Argv[2], "OVERDRAFT") {
		c.Fail(resp.ErrSyntax)
		return
	}
	c.Sess.ImportOverdraft = len(c.Argv) == 3
	f.BeginImportStream(c.Sess)
	c.Out.OK()
}
