package main

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/resp"
)

// load sends one workload to one server. All its clients send a pipeline, and then all read their replies.
type load struct {
	workload
	server *server

	requests  [][]string // of one unit, with the placeholders that change between units
	conns     []*conn
	listeners []*conn
	rand      *rand.Rand
	sequence  int
	out, word []byte
}

type conn struct {
	net.Conn
	in *bufio.Reader
}

func (l *load) dial() (*conn, error) {
	port := l.server.initial["port"]
	if l.tls {
		port = l.server.initial["tls-port"]
	}
	c, err := net.DialTimeout("tcp", "127.0.0.1:"+port, time.Minute)
	if err != nil {
		return nil, err
	}
	if err = c.(*net.TCPConn).SetLinger(0); err != nil {
		return nil, err
	}
	if l.tls {
		c = tls.Client(c, &tls.Config{InsecureSkipVerify: true}) // a throwaway certificate on loopback
	}
	return &conn{c, bufio.NewReaderSize(c, 64<<10)}, c.SetDeadline(time.Now().Add(10 * time.Minute))
}

// open connects the clients and warms the server up.
func (l *load) open() error {
	l.rand = rand.New(rand.NewPCG(1, 1)) // every server gets the same requests
	fixed := strings.NewReplacer("$n", strconv.Itoa(l.size), "$v", strings.Repeat("v", l.valueBytes))
	for request := range strings.SplitSeq(l.unit, "; ") {
		argv := strings.Fields(request)
		for i, word := range argv {
			argv[i] = cmp.Or(literals[word], fixed.Replace(word))
			if word == "$dump" {
				dump, err := l.server.do("DUMP", "{t}a")
				if err != nil {
					return err
				}
				argv[i] = dump.Text()
			}
		}
		l.requests = append(l.requests, argv)
	}
	for range l.subscribers {
		c, err := l.dial()
		if err != nil {
			return err
		}
		l.listeners = append(l.listeners, c)
		if _, err = c.Write(resp.AppendCommandStrings(nil, "SUBSCRIBE", "news")); err == nil {
			err = skipReply(c.in)
		}
		if err != nil {
			return err
		}
		go io.Copy(io.Discard, c.in) //nolint:errcheck // it ends when the connection is closed
	}
	l.conns = make([]*conn, l.clients)
	for done := 0; done < max(l.warm, 1); {
		units, err := l.run(*turn / 4)
		if err != nil {
			return err
		}
		done += units
	}
	return nil
}

func (l *load) close() {
	for _, c := range append(l.conns, l.listeners...) {
		if c != nil {
			_ = c.Close()
		}
	}
}

// run sends units for at least d and returns their number.
func (l *load) run(d time.Duration) (units int, err error) {
	for end := time.Now().Add(d); time.Now().Before(end); units += len(l.conns) * l.pipeline {
		time.Sleep(l.pause)
		for i := range l.conns {
			if l.conns[i] == nil {
				if l.conns[i], err = l.dial(); err != nil {
					return 0, err
				}
			}
			if _, err = l.conns[i].Write(l.batch()); err != nil {
				return 0, err
			}
		}
		for i, c := range l.conns {
			for range l.pipeline * len(l.requests) {
				if err = skipReply(c.in); err != nil {
					return 0, err
				}
			}
			if l.reconnect {
				_, l.conns[i] = c.Close(), nil
			}
		}
	}
	return units, nil
}

// batch returns the next pipeline of one client.
func (l *load) batch() []byte {
	l.out = l.out[:0]
	for range l.pipeline {
		l.sequence++
		numbers := map[string]int{"$i": l.rand.IntN(max(l.size, 1)), "$k": l.rand.IntN(max(l.keys, 1)), "$s": l.sequence}
		for _, argv := range l.requests {
			l.out = fmt.Appendf(l.out, "*%d\r\n", len(argv))
			for _, word := range argv {
				l.word = append(l.word[:0], word...)
				if at := len(word) - 2; at >= 0 && word[at] == '$' {
					if n, ok := numbers[word[at:]]; ok {
						l.word = strconv.AppendInt(l.word[:at], int64(n), 10)
					}
				}
				l.out = append(strconv.AppendInt(append(l.out, '$'), int64(len(l.word)), 10), "\r\n"...)
				l.out = append(append(l.out, l.word...), "\r\n"...)
			}
		}
	}
	return l.out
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
