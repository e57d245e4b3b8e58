package agent

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/slot"
)

// shell runs commands of the CLUSTER group as a client in MULTI would: answers come at once.
type shell struct {
	t     testing.TB
	table *command.Table
	store *store.Store
	sess  *session.Session
	host  *parkHost
	// between, if not nil, runs when a client has been parked and the stripes are free.
	between func()
}

// parkHost is a dispatch that keeps parked clients' replies.
type parkHost struct {
	command.Host
	replies chan func(*resp.Writer)
	gone    func()
}

func (*parkHost) FeatureLevel() feature.Level                             { return feature.Latest }
func (*parkHost) OverLink() bool                                          { return false }
func (*parkHost) Notify(*command.Ctx, command.EventClass, string, []byte) {}
func (h *parkHost) Park(_ *command.Ctx, p command.Park) command.Ticket    { h.gone = p.Gone; return h }
func (h *parkHost) Finish(reply func(w *resp.Writer)) bool                { h.replies <- reply; return true }

type fakeConn struct{ command.Conn }

func (fakeConn) Addr() string     { return "127.0.0.1:1" }
func (fakeConn) CloseAfterReply() {}

func newShell(t testing.TB, a *Agent) *shell {
	table, err := command.New(nil, Commands(a))
	require.NoError(t, err)
	s, err := store.New(store.Options{})
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return &shell{t: t, table: table, store: s, sess: session.New(1, acl.NewList().Default(), 0), host: &parkHost{replies: make(chan func(*resp.Writer), 1)}}
}

// run runs one command; with parked the client can wait. Otherwise the agent waits only for nestedWait, and run repeats a
// command that stays undecided. Such a command must be idempotent.
func (s *shell) run(proto int, parked bool, words ...string) resp.Value {
	for began := time.Now(); ; {
		v := s.runOnce(proto, parked, words...)
		if parked || v.Text() != string(errUndecided) || time.Since(began) > patience {
			return v
		}
	}
}

func (s *shell) runOnce(proto int, parked bool, words ...string) resp.Value {
	argv := make([][]byte, len(words))
	for i, w := range words {
		argv[i] = []byte(w)
	}
	out := resp.NewWriter(nil, proto)
	cmd, fail := s.table.Find(argv)
	if fail != "" {
		out.Error(fail)
	} else {
		var txn store.Txn
		txn.BeginAll(s.store, 1_700_000_000_000)
		c := command.Ctx{Txn: &txn, Sess: s.sess, Out: out, Host: s.host}
		if parked {
			c.Conn = fakeConn{}
		} else {
			c.Nested = 1
		}
		c.Reset(cmd, argv)
		cmd.Run(&c)
		txn.End()
		if out.Len() == 0 {
			if s.between != nil {
				s.between()
			}
			select {
			case reply := <-s.host.replies:
				reply(out)
			case <-time.After(patience):
				s.t.Fatalf("%v: parked and not woken", words)
			}
		}
	}
	v, err := resp.NewReader(strings.NewReader(string(out.Bytes())), resp.ReadLimits{}).ReadValue()
	require.NoError(s.t, err, "%q", out.Bytes())
	return v
}

func (s *shell) do(line string) resp.Value { return s.run(2, false, strings.Fields(line)...) }

func TestClusterDisabled(t *testing.T) {
	s := newShell(t, nil)
	for _, line := range []string{"CLUSTER INFO", "CLUSTER HELP", "CLUSTER ADDSLOTS 1", "CLUSTER KEYSLOT x", "ASKING", "READONLY", "READWRITE"} {
		assert.Equal(t, "ERR This instance has cluster support disabled", s.do(line).Text(), line)
	}
	assert.Equal(t, "ERR unknown subcommand 'NOPE'. Try CLUSTER HELP.", s.do("CLUSTER NOPE").Text())
}

func TestClusterCommandErrors(t *testing.T) {
	g := newGrid(t, 1)
	s := newShell(t, g.nodes[0].Agent)
	unknown := strings.Repeat("0", 40)
	self := g.nodes[0].View().Self.String()
	for _, c := range [][2]string{
		{"CLUSTER ADDSLOTS 16384", "ERR Invalid or out of range slot"},
		{"CLUSTER ADDSLOTS x", "ERR Invalid or out of range slot"},
		{"CLUSTER ADDSLOTS 5 5", "ERR Slot 5 specified multiple times"},
		{"CLUSTER DELSLOTS 5", "ERR Slot 5 is already unassigned"},
		{"CLUSTER ADDSLOTS 1 2 3", "OK"},
		{"CLUSTER ADDSLOTS 3", "ERR Slot 3 is already busy"},
		{"CLUSTER ADDSLOTSRANGE 9 7", "ERR start slot number 9 is greater than end slot number 7"},
		{"CLUSTER ADDSLOTSRANGE 7 8 9", "ERR wrong number of arguments for 'cluster|addslotsrange' command"},
		{"CLUSTER ADDSLOTSRANGE 7 9", "OK"},
		{"CLUSTER DELSLOTSRANGE 7 9", "OK"},
		{"CLUSTER DELSLOTS 3", "OK"},
		{"CLUSTER MEET 127.0.0.1 x", "ERR Invalid base port specified: x"},
		{"CLUSTER MEET 127.0.0.1 7000 x", "ERR Invalid bus port specified: x"},
		{"CLUSTER MEET nowhere 7000", "ERR Invalid node address specified: nowhere:7000"},
		{"CLUSTER MEET 127.0.0.1 0", "ERR Invalid node address specified: 127.0.0.1:0"},
		{"CLUSTER MEET 127.0.0.1 60000", "ERR Invalid node address specified: 127.0.0.1:60000"},
		{"CLUSTER FORGET " + unknown, "ERR Unknown node " + unknown},
		{"CLUSTER FORGET " + self, "ERR I tried hard but I can't forget myself..."},
		{"CLUSTER REPLICATE x", "ERR Unknown node x"},
		{"CLUSTER REPLICATE " + self, "ERR Can't replicate myself"},
		{"CLUSTER REPLICAS x", "ERR Unknown node x"},
		{"CLUSTER COUNT-FAILURE-REPORTS x", "ERR Unknown node x"},
		{"CLUSTER COUNT-FAILURE-REPORTS " + self, "0"},
		{"CLUSTER FAILOVER NOW", "ERR syntax error"},
		{"CLUSTER FAILOVER", "ERR You should send CLUSTER FAILOVER to a replica"},
		{"CLUSTER RESET MEDIUM", "ERR syntax error"},
		{"CLUSTER SET-CONFIG-EPOCH x", "ERR value is not an integer or out of range"},
		{"CLUSTER SET-CONFIG-EPOCH -3", "ERR Invalid config epoch specified: -3"},
		{"CLUSTER SETSLOT 99999 STABLE", "ERR Invalid or out of range slot"},
		{"CLUSTER SETSLOT 1 NODE", "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP"},
		{"CLUSTER SETSLOT 1 SIDEWAYS x", "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP"},
		{"CLUSTER SETSLOT 9 MIGRATING " + unknown, "ERR I'm not the owner of hash slot 9"},
		{"CLUSTER SETSLOT 1 MIGRATING " + unknown, "ERR I don't know about node " + unknown},
		{"CLUSTER SETSLOT 1 IMPORTING " + unknown, "ERR I'm already the owner of hash slot 1"},
		{"CLUSTER SETSLOT 1 NODE " + unknown, "ERR Unknown node " + unknown},
		{"CLUSTER SETSLOT 1 STABLE", "OK"},
		{"CLUSTER COUNTKEYSINSLOT x", "ERR value is not an integer or out of range"},
		{"CLUSTER COUNTKEYSINSLOT 16384", "ERR Invalid slot"},
		{"CLUSTER COUNTKEYSINSLOT 1", "0"},
		{"CLUSTER GETKEYSINSLOT 16384 1", "ERR Invalid slot or number of keys"},
		{"CLUSTER GETKEYSINSLOT 1 -1", "ERR Invalid slot or number of keys"},
		{"CLUSTER KEYSLOT {user1000}.following", strconv.Itoa(int(slot.OfString("user1000")))},
		{"CLUSTER MYID", self},
		{"CLUSTER MYSHARDID", g.nodes[0].View().Shard.String()},
		{"CLUSTER VOTERS x", "ERR Unknown node x"},
		{"CLUSTER SAVECONFIG", "OK"},
		{"CLUSTER FLUSHSLOTS", "OK"},
		{"CLUSTER SET-CONFIG-EPOCH 7", "OK"},
		{"CLUSTER SET-CONFIG-EPOCH 8", "ERR Node config epoch is already non-zero"},
		{"ASKING", "OK"}, {"READONLY", "OK"}, {"READWRITE", "OK"},
		{"CLUSTER RESET", "OK"},
	} {
		assert.Equal(t, c[1], s.run(2, true, strings.Fields(c[0])...).Text(), c[0]) // parked, because not all are idempotent
	}
	assert.True(t, s.sess.Has(session.AskingOnce))
	assert.False(t, s.sess.Has(session.ReadOnly))
	s.do("CLUSTER RESET HARD")
	assert.NotEqual(t, self, s.do("CLUSTER MYID").Text())
}

func TestClusterKeysOfASlot(t *testing.T) {
	g := newGrid(t, 1)
	s := newShell(t, g.nodes[0].Agent)
	var txn store.Txn
	txn.BeginAll(s.store, 1)
	for i := range 12 {
		txn.SetString([]byte(fmt.Sprintf("{a}%d", i)), []byte("v"), store.NoExpire)
	}
	txn.SetString([]byte("b"), []byte("v"), store.NoExpire)
	txn.End()
	at := slot.OfString("a")
	assert.Equal(t, "12", s.do(fmt.Sprintf("CLUSTER COUNTKEYSINSLOT %d", at)).Text())
	for n, want := range map[int]int{0: 0, 1: 1, 5: 5, 100: 12} {
		got := s.do(fmt.Sprintf("CLUSTER GETKEYSINSLOT %d %d", at, n))
		assert.Len(t, got.Elems, want)
		for _, k := range got.Elems {
			assert.Equal(t, at, slot.Of(k.Str))
		}
	}
	assert.Equal(t, "ERR DB must be empty to perform CLUSTER FLUSHSLOTS.", s.do("CLUSTER FLUSHSLOTS").Text())
	assert.Contains(t, s.do("CLUSTER RESET").Text(), "CLUSTER RESET can't be called with master nodes containing keys")
}

// A client that can wait is parked, and woken by the loop.
func TestAdminCommandsPark(t *testing.T) {
	g := newGrid(t, 1)
	s := newShell(t, g.nodes[0].Agent)
	assert.Equal(t, "OK", s.run(2, true, "cluster", "addslots", "7").Text())
	assert.Equal(t, "ERR Slot 7 is already busy", s.run(2, true, "cluster", "addslots", "7").Text())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	port := strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
	probe := func() []resp.Value { // a stall can make a dial time out
		got := s.run(2, true, "cluster", "probe", "127.0.0.1", port, port)
		require.Len(t, got.Elems, 2)
		return got.Elems
	}
	g.eventually("the open port is reached", func() bool { return probe()[0].Text() == "ok" })
	l.Close()
	g.eventually("the closed port refuses", func() bool { return probe()[1].Text() == "connection refused" })
}

func TestForgottenCommandIsNotAnswered(t *testing.T) {
	g := newGrid(t, 1)
	m := g.nodes[0]
	called := make(chan struct{}, 1)
	// With nobody to agree with, setting voters is not answered for a while.
	forget, ok := m.Do(core.Admin{Kind: core.AdminVoters, Voters: nil}, func(core.AdminReply) { called <- struct{}{} })
	require.True(t, ok)
	<-called // an impossible set is refused at once
	forget()
	m.must(core.Admin{Kind: core.AdminSaveConfig}) // the loop has seen the forget by now
}

// Slots without keys may be given away. Whoever writes one between the count and the decision of the voters would lose
// it with the slot, so nobody may: from the moment on at which the handler lets go of the stripes.
func TestNoKeyComesAfterTheCount(t *testing.T) {
	g := newGrid(t, 3)
	g.form(3)
	m := g.nodes[0]
	s := newShell(t, m.Agent)
	other := g.nodes[1].View().Self.String()
	for _, c := range []struct {
		line, answer string
		at           slot.Slot
	}{
		{"CLUSTER MOVESLOTSRANGE " + other + " 7 9", "OK", 8},
		{"CLUSTER SETSLOT 10 NODE " + other, "OK", 10},
		{"CLUSTER MOVESLOTSRANGE x 11 11", "ERR Unknown node x", 11},
	} {
		g.eventually("it serves", func() bool { return m.serves(c.at) && m.serves(100) })
		m.mu.Lock() // the loop can send nothing, so nothing is decided
		s.between = func() {
			v := m.Route(command.RouteQuery{Slot: c.at, Write: true, Mono: int64(BootTime())})
			m.mu.Unlock()
			if c.answer == "OK" { // a refusal needs no vote, so its hold may have ended already
				assert.Equal(t, resp.ErrTryAgain, v.Err, c.line)
			}
		}
		assert.Equal(t, c.answer, s.run(2, true, strings.Fields(c.line)...).Text(), c.line)
		assert.True(t, m.serves(100), "others are not held")
		g.eventually("nothing is withheld", func() bool { return len(m.withheldNow()) == 0 })
		assert.Equal(t, c.answer != "OK", m.serves(c.at), c.line)
	}
}

// A command that needs an empty node blocks owned and importing slots from the count of the keys until its reply.
func TestNoKeyComesWhileANodeLeaves(t *testing.T) {
	g := newGrid(t, 3)
	g.form(3)
	m := g.nodes[0]
	s := newShell(t, m.Agent)
	other := g.nodes[1].View().Self.String()
	const owned, imported = 100, slot.Count / 2
	require.Equal(t, "OK", s.do(fmt.Sprintf("CLUSTER SETSLOT %d IMPORTING %s", imported, other)).Text())
	admits := func(at slot.Slot) bool {
		return m.Route(command.RouteQuery{Slot: at, Write: true, Asking: true, Mono: int64(BootTime())}).Kind != command.Refuse
	}
	open := func() bool { return admits(owned) && admits(imported) }
	g.eventually("it serves", open)
	assert.Contains(t, s.do("CLUSTER REPLICATE "+other).Text(), "must be empty")
	g.eventually("it serves after a refusal", open)

	m.mu.Lock() // the loop can send nothing, so the voters decide nothing
	s.between = func() {
		assert.False(t, admits(owned) || admits(imported))
		s.host.gone() // the reset continues without its client
		m.mu.Unlock()
		g.eventually("the reset", func() bool {
			assert.False(t, admits(owned) || admits(imported))
			return len(m.View().Nodes) == 1 && len(m.withheldNow()) == 0
		})
		s.host.replies = make(chan func(*resp.Writer), 1)
		s.host.replies <- (*resp.Writer).OK
	}
	s.run(2, true, "CLUSTER", "RESET")
}

func (a *Agent) withheldNow() []*slot.Set {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.withheld
}
