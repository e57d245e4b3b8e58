package dispatch_test

import (
	"bytes"
	"cmp"
	"math"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

const inDoubt, readInDoubt = "-" + string(resp.ErrInDoubt), "-" + string(resp.ErrReadInDoubt)

// manualCommit is a dispatch.Commit that commits only when the test says so.
type manualCommit struct {
	r        *rig
	released atomic.Int64
	// unwritten is the total at which the log has stalled, or 0.
	unwritten atomic.Int64
	logFailed atomic.Bool
}

func newManualCommit(r *rig) *manualCommit {
	m := &manualCommit{r: r}
	r.d.SetCommit(m, true)
	return m
}

func (m *manualCommit) Need() int64 {
	m.r.tape.mu.Lock()
	defer m.r.tape.mu.Unlock()
	return m.r.tape.offset
}

func (*manualCommit) Least() int64      { return math.MinInt64 }
func (m *manualCommit) Released() int64 { return m.released.Load() }

func (*manualCommit) Congested(int64, int64, bool) func(func()) { return nil }

func (m *manualCommit) RoundEnded(l *server.Loop) bool {
	if m.unwritten.Load() != 0 {
		l.HoldWriteReplies(m, m.Need())
	}
	return false
}

func (m *manualCommit) Written() (total int64, failure resp.Error) {
	if m.logFailed.Load() {
		failure = resp.ErrUnwritten
	}
	return cmp.Or(m.unwritten.Load(), m.Need()), failure
}

func (m *manualCommit) release() {
	end := m.Need()
	m.r.srv.Release(end)
	m.released.Store(end)
}

// write sends requests, and waits until the first of them is journaled.
func (m *manualCommit) write(c *dialed, lines ...string) *dialed {
	before := m.Need()
	c.send(lines...)
	require.Eventually(m.r.t, func() bool { return m.Need() > before }, time.Minute, time.Millisecond)
	return c
}

// requireHeld checks that no reply has arrived after the loops have had time to send one.
func (r *rig) requireHeld(clients ...*dialed) {
	r.t.Helper()
	r.awaitTicks(2)
	for i, c := range clients {
		require.Empty(r.t, string(c.buf), "client %d", i)
		require.NoError(r.t, c.SetReadDeadline(time.Now().Add(10*time.Millisecond)))
		_, err := c.Read(make([]byte, 1))
		require.ErrorIs(r.t, err, os.ErrDeadlineExceeded, "client %d", i)
	}
}

func TestReadWaitsOnlyForItsKeys(t *testing.T) {
	r := newRig(t, nil, nil)
	r.dial().send("MSET {s}old v {s}deleted v").want("+OK")
	m := newManualCommit(r)
	watcher := r.dial()
	watcher.send("WATCH {s}0", "MULTI").want("+OK", "+OK")
	writes := "MSET"
	for i := range 500 {
		writes += " {s}" + strconv.Itoa(i) + " v"
	}
	writer := m.write(r.dial(), writes)
	m.write(writer, "DEL {s}deleted")

	r.dial().send("GET {s}old", "MGET {s}old {s}absent", "MULTI", "EXISTS {s}old", "EXEC").
		want("$1", "v", "*2", "$1", "v", "$-1", "+OK", "+QUEUED", "*1", ":1")
	written, deleted := r.dial().send("MGET {s}old {s}7", "GET {s}old"), r.dial().send("GET {s}deleted")
	listing := r.dial().send("KEYS *deleted")
	r.requireHeld(writer, written, deleted, listing, watcher.send("EXEC"))

	m.release()
	writer.want("+OK", ":1")
	written.want("*2", "$1", "v", "$1", "v", "$1", "v")
	deleted.want("$-1")
	listing.want("*0")
	watcher.want("*-1")
}

func TestReadWaitsOnlyForTheExpiryOfItsKeys(t *testing.T) {
	r := newRig(t, nil, nil)
	r.d.SetAdmission(dispatch.Admission{Replica: true, ReadOnly: true}) // the key expires only after the promotion
	require.NoError(t, r.d.NewApplier(session.Primary).Apply(bytes.Fields([]byte("SET {s}expiring v PX 1"))))
	m := newManualCommit(r)
	r.holdWrites(0)
	require.Eventually(t, func() bool { return m.Need() > m.Released() }, time.Minute, time.Millisecond)

	r.dial().send("GET {s}other").want("$-1")
	expired := r.dial().send("GET {s}expiring")
	r.requireHeld(expired)
	m.release()
	expired.want("$-1")
}

func TestReadWaitsForAFlushInATransaction(t *testing.T) {
	r := newRig(t, nil, nil)
	r.dial().send("SET old v").want("+OK")
	m := newManualCommit(r)
	m.write(r.dial(), "MULTI", "FLUSH", "SET new v", "EXEC")
	reader := r.dial().send("GET old")
	r.requireHeld(reader)
	m.release()
	reader.want("$-1")
}

func TestReadWaitsForTheRecordOfAUnitOnItsSlot(t *testing.T) {
	r := newRig(t, nil, nil)
	m := newManualCommit(r)
	x := r.d.NewExecutor()
	x.Begin(time.Now().UnixMilli(), []slot.Slot{slot.OfString("s")})
	x.Call(0, 2, bytes.Fields([]byte("SET {s}a v")), nil, true, 0)
	x.Journal([][]byte{[]byte("RECORD")})
	x.End()
	reader := r.dial().send("GET {s}b")
	r.requireHeld(reader)
	m.release()
	reader.want("$-1")
}

func TestOnlyRequestsWithoutEffectFailAsReads(t *testing.T) {
	r := newRig(t, nil, nil)
	m := newManualCommit(r)
	served, waiting := r.dial().waits(r, "BLPOP jobs 0"), r.dial().waits(r, "BLPOP idle 0")
	c := m.write(r.dial(), "RPUSH jobs a", "LLEN jobs", "GET other", "MULTI", "LLEN jobs", "EXEC", "MULTI", "LLEN jobs", "SET k v", "EXEC")
	r.srv.SetHoldPolicy(server.FailHeld)
	c.want(inDoubt, readInDoubt, "$-1", "+OK", "+QUEUED", readInDoubt, "+OK", "+QUEUED", "+QUEUED", inDoubt)
	served.want(inDoubt)
	r.d.Demoted(resp.ErrUnblockedForce, time.Now().UnixMilli())
	waiting.want(readInDoubt)
}

func TestReplyOfAJobFailsAfterTheJobHasEnded(t *testing.T) {
	r := newSlowRig(t)
	m := newManualCommit(r)
	keys := "MSET"
	for i := range 3000 {
		keys += " " + strconv.Itoa(i) + " v"
	}
	m.write(r.dial(), keys)
	c := r.dial().send("KEYS 2999", "SET behind v")
	require.Eventually(t, func() bool { return r.s.DBSize(0) == 3001 }, time.Minute, time.Millisecond)
	r.srv.Doubt(nil)
	c.want(readInDoubt, inDoubt)
}
