package dispatch_test

import (
	"sync/atomic"
	"testing"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
)

// promoter is a Router that owns every slot. Once armed, it ends the read-only state while a request is being routed.
type promoter struct {
	armed atomic.Pointer[dispatch.Dispatcher]
}

func (*promoter) Version() uint64 { return 0 }

func (p *promoter) Route(command.RouteQuery) command.Verdict {
	if d := p.armed.Load(); d != nil {
		d.SetGate(dispatch.GateReadOnly, false)
	}
	return command.Verdict{}
}

func TestPromotionBetweenAdmissionAndRouting(t *testing.T) {
	router := &promoter{}
	r := newRig(t, router, nil)
	r.d.SetGate(dispatch.GateReadOnly, true)
	c := r.dial()
	c.send("SET k v").want("-" + string(resp.ErrReadOnly))
	router.armed.Store(r.d)
	c.send("SET k v").want("+OK")
}
