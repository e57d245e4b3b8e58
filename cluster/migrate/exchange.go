package migrate

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// chunk is how much is written under one time limit: a large value over a slow path is no
// broken connection.
const chunk = 64 << 10

var emptyPayload = rdb.AppendPayload(nil, &rdb.Value{Type: value.String, Encoding: value.Raw}, rdb.WriterOptions{})

// conn is a connection to a target that is not in use.
type conn struct {
	*client.Client
	addr string
	// login is that of the request that dialled. The connection has its rights, so only requests with the same login may reuse it.
	login peers.Credentials
	db    int64 // selected there, -1 = not known
	used  time.Time
}

// address is a host and port as dialled, IPv6 included.
func address(host, port string) string {
	if strings.Contains(host, ":") && !strings.HasPrefix(host, "[") {
		return "[" + host + "]:" + port
	}
	return host + ":" + port
}

// take returns a kept connection, or dials.
func (m *Mover) take(addr string, login peers.Credentials, timeout time.Duration) (*conn, error) {
	m.mu.Lock()
	for i := len(m.mu.idle) - 1; i >= 0; i-- {
		if c := m.mu.idle[i]; c.addr == addr && c.login == login {
			m.mu.idle = append(m.mu.idle[:i], m.mu.idle[i+1:]...)
			m.mu.Unlock()
			return c, nil
		}
	}
	m.mu.Unlock()
	target := peers.Endpoint{Addr: addr}
	if m.opt.LocalAddr != nil {
		target.SourceAddr = m.opt.LocalAddr()
	}
	if m.opt.TLS != nil {
		target.TLS = m.opt.TLS()
	}
	c, err := target.Dial(m.ctx, peers.Credentials{}, timeout) // connections are reused, so each request logs in
	if err != nil {
		return nil, err
	}
	return &conn{Client: c, addr: addr, login: login}, nil
}

// keep puts a connection back.
func (m *Mover) keep(c *conn) {
	c.used = time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.closed {
		c.Close()
		return
	}
	m.mu.idle = append(m.mu.idle, c)
	if len(m.mu.idle) > maxIdle {
		m.mu.idle[0].Close()
		m.mu.idle = m.mu.idle[1:]
	}
}

// Idle is how many connections are kept. Any goroutine.
func (m *Mover) Idle() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.mu.idle)
}

func (m *Mover) dropIdle(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for len(m.mu.idle) > 0 && now.Sub(m.mu.idle[0].used) > idleFor {
		m.mu.idle[0].Close()
		m.mu.idle = m.mu.idle[1:]
	}
}

func (m *Mover) closeIdle() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.closed = true
	for _, c := range m.mu.idle {
		c.Close()
	}
	m.mu.idle = nil
}

func timedOut(err error) bool {
	var ne net.Error
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &ne) && ne.Timeout()
}

// exchange hands the items over and marks those the target has taken. A kept connection may have
// been closed by the other end: when not a single reply came, and not for lack of time, it is
// tried once more.
func (m *Mover) exchange(h *handover) resp.Error {
	if h.open {
		return m.transfer(h)
	}
	for again := true; ; again = false {
		c, err := m.take(h.addr, h.login, h.timeout)
		if err != nil {
			return dialFailure(err)
		}
		stop := context.AfterFunc(m.ctx, func() { c.Close() })
		answer, replies, ioErr := h.talk(c, m.opt.Clustered)
		stop()
		if ioErr == nil {
			m.keep(c)
			return answer
		}
		c.Close()
		if replies == 0 && again && !timedOut(ioErr) {
			continue
		}
		return ioFailure(answer, ioErr)
	}
}

func dialFailure(err error) resp.Error {
	if errors.Is(err, syscall.ECONNREFUSED) { // Redis notices when it writes
		return errWriting
	}
	return errConnect
}

// ioFailure is the reply for a broken connection. answer is the target's first error before it broke, if any.
func ioFailure(answer resp.Error, err error) resp.Error {
	switch {
	case answer != "":
		return answer
	case errors.As(err, new(writeError)):
		return errWriting
	}
	return errReading
}

func targetFailure(err error) resp.Error {
	return resp.Error("ERR Target instance replied with error: " + err.Error())
}

type writeError struct{ error }

// talk sends everything and reads every reply. answer is the first error the target replied;
// replies says how many items were answered before it, and err is about the connection.
func (h *handover) talk(c *conn, asking bool) (answer resp.Error, replies int, err error) {
	c.SetIOTimeout(h.timeout)
	var buf []byte
	heads := 0
	if h.auth {
		heads++
		buf = resp.AppendCommandStrings(buf, h.login.Command()...)
	}
	if c.db != h.targetDB {
		heads++
		buf = resp.AppendCommandStrings(buf, "SELECT", itoa(h.targetDB))
	}
	if c.db != h.targetDB && asking {
		// Await SELECT: if the target refuses it, RESTORE would overwrite the keys of another database.
		if answer, err = c.prepare(buf, heads); answer != "" || err != nil {
			return answer, 0, err
		}
		buf, heads = nil, 0
	}
	sent := make(chan error, 1)
	go func() { sent <- h.send(c, buf, asking) }()
	note := func(v resp.Value) {
		if e := v.Err(); e != nil && answer == "" {
			answer = targetFailure(e)
		}
	}
	for range heads {
		var v resp.Value
		if v, err = c.Receive(); err != nil {
			break
		}
		note(v)
	}
	refused := answer != "" // then whatever RESTORE did, it did it in the wrong place
	for i := 0; err == nil && i < len(h.items); i++ {
		var v resp.Value
		if v, err = c.Receive(); err != nil {
			break
		}
		replies++
		note(v)
		h.items[i].taken = v.Err() == nil && !refused
		h.inDoubt = h.inDoubt || refused || v.Err() != nil && resp.Error(v.Err().Error()).Code() == resp.ErrInDoubt.Code()
	}
	if err != nil {
		c.Close() // the sender may be waiting for room
	}
	if sendErr := <-sent; sendErr != nil && (err == nil || !timedOut(err)) {
		err = writeError{sendErr}
	}
	if c.db = h.targetDB; answer != "" {
		c.db = -1
	}
	return answer, replies, err
}

// prepare sends n encoded commands and returns the first error reply.
func (c *conn) prepare(commands []byte, n int) (answer resp.Error, err error) {
	c.db = -1
	if err := errors.Join(c.SendRaw(commands), c.Flush()); err != nil {
		return "", writeError{err}
	}
	for range n {
		v, err := c.Receive()
		if err != nil {
			return answer, err
		}
		if v.Err() != nil && answer == "" {
			answer = targetFailure(v.Err())
		}
	}
	return answer, nil
}

func (h *handover) send(c *conn, buf []byte, asking bool) error {
	name := []byte("RESTORE")
	if asking {
		name = []byte("RESTORE-ASKING")
	}
	for i := range h.items {
		it := &h.items[i]
		argv := [][]byte{name, it.key, []byte(itoa(it.ttlMs)), it.payload}
		if it.payload == nil {
			// An expiry time in the past deletes the key, and needs no permission beyond RESTORE.
			argv = [][]byte{name, it.key, []byte("1"), emptyPayload, []byte("ABSTTL")}
		}
		if h.replace || it.unconfirmed && h.logged() {
			argv = append(argv, []byte("REPLACE"))
		}
		if it.blessed {
			argv = append(argv, []byte("NO-EVICT"))
		}
		buf = resp.AppendCommand(buf, argv...)
		for len(buf) >= chunk {
			if err := c.SendRaw(buf[:chunk]); err != nil {
				return err
			}
			buf = buf[chunk:]
		}
	}
	if err := c.SendRaw(buf); err != nil {
		return err
	}
	return c.Flush()
}
