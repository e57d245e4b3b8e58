package main

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/resp"
)

// load sends one workload to one subject from one goroutine. It visits the clients in turn, reads the replies to a client's pipeline
// and sends the next, so the other clients keep the server busy meanwhile.
type load struct {
	workload
	subject subject

	template  template
	numbers   numbers
	conns     []*conn
	listeners []*conn
	out       []byte
}

type conn struct {
	net.Conn
	in   *bufio.Reader
	sent time.Time // of the pipeline in flight, or zero
}

// newLoad prepares the requests. Every subject gets the same ones.
func newLoad(w workload, s subject) *load {
	l := &load{workload: w, subject: s, conns: make([]*conn, w.clients)}
	l.numbers = numbers{rand: rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(w.unit))), 1)), size: max(w.size, 1), keys: max(w.keys, 1)}
	fixed := strings.NewReplacer("$n", strconv.Itoa(w.size), "$v", strings.Repeat("v", w.valueBytes))
	for request := range strings.SplitSeq(w.unit, "; ") {
		words := strings.Fields(request)
		l.template.add(words, func(word string) string {
			switch {
			case word == "$dump":
				return s.servers[0].do("DUMP", "{t}a").Text()
			case words[0] == "EVALSHA" && word == words[1]:
				return s.servers[0].do("SCRIPT", "LOAD", literals[word]).Text()
			}
			return cmp.Or(literals[word], fixed.Replace(word))
		})
	}
	for range w.subscribers {
		c := l.dial()
		l.listeners = append(l.listeners, c)
		must(c.Write(resp.AppendCommandStrings(nil, "SUBSCRIBE", "news")))
		check(skipReply(c.in))
		go io.Copy(io.Discard, c.in) //nolint:errcheck // it ends when the connection is closed
	}
	return l
}

func (l *load) dial() *conn {
	port := l.subject.port
	if l.tls {
		port += secondPort
	}
	c := must(net.DialTimeout("tcp", "127.0.0.1:"+strconv.Itoa(port), waitLimit))
	check(c.(*net.TCPConn).SetLinger(0))
	if l.tls {
		c = tls.Client(c, &tls.Config{InsecureSkipVerify: true}) // a throwaway certificate on loopback
	}
	check(c.SetDeadline(time.Now().Add(10 * waitLimit)))
	size := 64 << 10
	if l.reconnect {
		size = 4 << 10
	}
	return &conn{Conn: c, in: bufio.NewReaderSize(c, size)}
}

func (l *load) close() {
	for _, c := range append(l.conns, l.listeners...) {
		if c != nil {
			_ = c.Close()
		}
	}
}

// sample is the outcome of a turn.
type sample struct {
	units   int
	elapsed time.Duration
	millis  []float64 // the latency of each pipeline
}

// limit reports whether a turn is long enough.
type limit func(sample) bool

func lasting(d time.Duration) limit { return func(s sample) bool { return s.elapsed >= d } }

// run sends pipelines until a pass over the clients reaches the limit, and then waits for the remaining replies.
func (l *load) run(enough limit) (s sample, err error) {
	began := time.Now()
	for last := false; !last; s.elapsed = time.Since(began) {
		last = s.units > 0 && enough(s)
		for i := range l.conns {
			if err = l.receive(i, &s); err == nil && !last {
				err = l.send(i, &s)
			}
			if err != nil {
				return s, err
			}
		}
	}
	return s, nil
}

func (l *load) send(client int, s *sample) error {
	time.Sleep(l.pause)
	if l.conns[client] == nil {
		l.conns[client] = l.dial()
	}
	l.out = l.out[:0]
	for range l.pipeline {
		l.out = l.template.appendUnit(l.out, &l.numbers)
	}
	s.units += l.pipeline
	c := l.conns[client]
	c.sent = time.Now()
	_, err := c.Write(l.out)
	return err
}

func (l *load) receive(client int, s *sample) error {
	c := l.conns[client]
	if c == nil || c.sent.IsZero() {
		return nil
	}
	for range l.pipeline * l.template.requests {
		if err := skipReply(c.in); err != nil {
			return err
		}
	}
	s.millis, c.sent = append(s.millis, time.Since(c.sent).Seconds()*1e3), time.Time{}
	if l.reconnect {
		l.conns[client] = nil
		return c.Close()
	}
	return nil
}

// preload sends enough units to use each number of $r once, and returns their count.
func (l *load) preload() int {
	l.numbers.ordered = true
	defer func() { l.numbers.ordered = false }()
	return must(l.run(func(sample) bool { return l.numbers.next >= l.keys })).units
}

// skipReply reads one RESP2 reply without keeping it.
func skipReply(in *bufio.Reader) error {
	for left := 1; left > 0; left-- {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return err
		}
		if line[0] == '-' {
			return refusal(strings.TrimSpace(string(line[1:])))
		}
		if line[0] != '*' && line[0] != '$' || line[1] == '-' {
			continue
		}
		n, err := strconv.Atoi(string(line[1 : len(line)-2]))
		if line[0] == '*' {
			left += n
		} else if err == nil {
			_, err = in.Discard(n + 2)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
