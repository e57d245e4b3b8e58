package repl

import (
	"context"
	"io"
	"net"
	"strings"

	"github.com/sextantdb/sextant/resp/command"
)

// callbacks implements Storage and Dispatcher with the function fields of Deps from release 0.1.0.
type callbacks struct{ d *Deps }

func (c callbacks) Exclusive(f func()) { c.d.Exclusive(f) }
func (c callbacks) HoldWrites(on bool) { c.d.HoldWrites(on) }

func (c callbacks) Save(ctx context.Context, w io.Writer, req SaveRequest) error {
	return c.d.Save(ctx, w, req)
}

func (c callbacks) Detach(ctx *command.Ctx) (net.Conn, []byte, []byte, error) { return c.d.Detach(ctx) }

func (c callbacks) Supersede(rename func() error) error {
	if c.d.Supersede == nil {
		return rename()
	}
	return c.d.Supersede(rename)
}

func (c callbacks) Fsynced() (int64, bool) {
	if c.d.Fsynced == nil {
		return 0, false
	}
	return c.d.Fsynced()
}

func (c callbacks) AwaitUnpaused(done <-chan struct{}) {
	if c.d.AwaitUnpaused != nil {
		c.d.AwaitUnpaused(done)
	}
}

func (c callbacks) CommandName(argv [][]byte) string {
	if c.d.Name == nil {
		return strings.ToLower(string(argv[0]))
	}
	return c.d.Name(argv)
}
