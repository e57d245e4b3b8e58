package dispatch_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/feature"
)

// promoter is a Router that owns every slot. Once armed, it changes the admission while a request is being routed.
type promoter struct{ armed atomic.Pointer[func()] }

func (*promoter) Version() uint64 { return 0 }

func (p *promoter) Route(command.RouteQuery) command.Verdict {
	if promote := p.armed.Swap(nil); promote != nil {
		(*promote)()
	}
	return command.Verdict{}
}

func TestPromotionBetweenAdmissionAndRouting(t *testing.T) {
	router := &promoter{}
	r := newRig(t, router, nil)
	c := r.dial()
	r.d.SetAdmission(dispatch.Admission{ReadOnly: true})
	c.send("SET k v").want("-" + string(resp.ErrReadOnly))
	router.armed.Store(new(func() { r.d.SetAdmission(dispatch.Admission{RoleVersion: 1}) }))
	c.send("SET k v").want("+OK")
}

func TestAdmissionRefusesWrites(t *testing.T) {
	r := newRig(t, nil, nil)
	c := r.dial()
	for want, a := range map[resp.Error]dispatch.Admission{
		resp.ErrReadOnly:   {Replica: true, ReadOnly: true},
		resp.ErrMasterDown: {Replica: true, Stale: true},
		resp.ErrNoReplicas: {FewReplicas: true},
		resp.ErrMisconfRDB: {Misconf: resp.ErrMisconfRDB},
		resp.ErrLoading:    {Loading: true},
	} {
		r.d.SetAdmission(a)
		c.send("SET k v").want("-" + string(want))
		r.d.SetAdmission(dispatch.Admission{RoleVersion: 0xff})
		c.send("SET k v").want("+OK")
	}
}

func TestWaitingWritesGetTheNextAdmission(t *testing.T) {
	r := newRig(t, nil, nil)
	c := r.dial()
	replica := dispatch.Admission{Replica: true, ReadOnly: true}
	for _, tc := range []struct {
		waiting, next dispatch.Admission
		want          string
	}{
		{dispatch.Admission{Loading: true, LoadTimeout: time.Hour}, replica, "-" + string(resp.ErrReadOnly)},
		{dispatch.Admission{Holds: dispatch.HoldFailover}, replica, "-" + string(resp.ErrReadOnly)},
		{dispatch.Admission{Replica: true, ReadOnly: true, Promoting: true}, dispatch.Admission{}, "+OK"},
		{dispatch.Admission{Replica: true, Promoting: true}, dispatch.Admission{}, "+OK"},
	} {
		r.d.SetAdmission(tc.waiting)
		c.send("SET k v")
		require.Eventually(t, func() bool { return r.d.Stats.Blocked.Load() == 1 }, time.Minute, time.Millisecond)
		r.d.SetAdmission(tc.next)
		c.want(tc.want)
	}
}

// NEWTYPE needs feature.Latest, as the next new command will while a member runs the previous release.
func TestAMemberOfALowerLevelRefusesNewCommands(t *testing.T) {
	r := newRig(t, nil, nil)
	c, queued := r.dial(), r.dial()
	queued.send("MULTI").want("+OK")
	queued.send("NEWTYPE").want("+QUEUED")
	r.d.SetFeatureLevel(feature.Latest - 1)
	c.send("NEWTYPE").want("-" + string(command.ErrFeatureLevel))
	c.send("SET k v").want("+OK")
	queued.send("EXEC").want("-" + string(resp.ErrExecAbortBecause(command.ErrFeatureLevel)))
	r.d.SetFeatureLevel(feature.Latest)
	c.send("NEWTYPE").want("+OK")
}
