package dispatch_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
)

// At the beginning of a load calls wait for its end, also those that are allowed later; after a while they are refused.
func TestCallsWaitForAShortLoad(t *testing.T) {
	r := newRig(t, nil, nil)
	a, b, gone := r.dial(), r.dial(), r.dial()
	a.send("SET k v").want("+OK")
	waiting := func(n int64) {
		t.Helper()
		require.Eventually(t, func() bool { return r.d.Stats.Blocked.Load() == n }, time.Minute, time.Millisecond)
	}
	r.d.SetAdmission(dispatch.Admission{Loading: true, LoadTimeout: time.Hour})
	a.send("GET k", "GET k")
	b.send("MULTI")
	gone.send("GET k")
	waiting(3)
	require.NoError(t, gone.Close())
	waiting(2)
	r.d.SetAdmission(dispatch.Admission{})
	a.want("$1", "v", "$1", "v")
	b.want("+OK")
	waiting(0)

	r.d.SetAdmission(dispatch.Admission{Loading: true, LoadTimeout: 10 * time.Millisecond})
	r.d.SetAdmission(dispatch.Admission{Loading: true, LoadTimeout: time.Hour}) // the same load
	a.send("GET k").want("-" + string(resp.ErrLoading))
	b.send("DISCARD").want("+OK")
	r.d.SetAdmission(dispatch.Admission{})
	a.send("GET k").want("$1", "v")
}

func TestPostponedLoginLiftsTheLimitsOfAnUnauthenticatedClient(t *testing.T) {
	r := newRig(t, nil, nil)
	r.acl.RequirePass("secret")
	r.d.SetAdmission(dispatch.Admission{Loading: true, LoadTimeout: time.Hour})
	c := r.dial().send("LOGIN")
	require.Eventually(t, func() bool { return r.d.Stats.Blocked.Load() == 1 }, time.Minute, time.Millisecond)
	r.d.SetAdmission(dispatch.Admission{})
	c.want("+OK")

	size := resp.MaxUnauthBulk + 1
	c.send("*3", "$3", "SET", "$1", "k", "$"+strconv.Itoa(size), strings.Repeat("v", size)).want("+OK")
}

// While old data is served beside a load, only what would be in the way of that waits.
func TestOldDataIsReadWithoutWaiting(t *testing.T) {
	r := newRig(t, nil, nil)
	a, b := r.dial(), r.dial()
	r.d.SetAdmission(dispatch.Admission{LoadingInBackground: true, LoadTimeout: time.Hour})
	a.send("SET k v", "GET k").want("+OK", "$1", "v")
	b.send("TURN")
	require.Eventually(t, func() bool { return r.d.Stats.Blocked.Load() == 1 }, time.Minute, time.Millisecond)
	r.d.SetAdmission(dispatch.Admission{})
	b.want("+OK")
	r.d.SetAdmission(dispatch.Admission{LoadingInBackground: true})
	b.send("TURN").want("-" + string(resp.ErrLoading))
}
