package main

import (
	"bufio"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// The open-loop generator of the suite paced. It uses blocking sockets and ppoll, because Go's timers would send the requests in bursts
// of a millisecond, which a server can batch.

const (
	pacedKeys = 60_000
	poolSize  = 32 // connections per shard
)

// arrival is a request, followed by WAIT if it expects two replies.
type arrival struct {
	due            time.Duration
	shard, replies int
	text           []byte
}

// newArrival returns a GET, SET or INCR. A key's value has a fixed length from 50 to 1,000 bytes.
func newArrival(command string, number, shards int) arrival {
	key := fmt.Sprintf("session:%08d", number)
	argv := []string{command, key}
	switch command {
	case "SET":
		argv = append(argv, strings.Repeat("v", int(50*math.Pow(20, float64(number*37%100)/99))), "EX", "9999")
	case "INCR":
		argv[1] = fmt.Sprintf("counter:%08d", number)
	}
	return arrival{shard: int(slot.OfString(argv[1])) * shards / slot.Count, replies: 1, text: resp.AppendCommandStrings(nil, argv...)}
}

// plan returns one second of Poisson arrivals: 80 % GET, 17 % SET EX and 3 % INCR, on skewed keys.
func plan(shards int, rate float64, wait bool, seed uint64) (all []arrival) {
	random := rand.New(rand.NewPCG(seed, 1))
	for at := random.ExpFloat64() / rate; at < 1; at += random.ExpFloat64() / rate {
		command := "GET"
		if percent := random.IntN(100); percent >= 97 {
			command = "INCR"
		} else if percent >= 80 {
			command = "SET"
		}
		a := newArrival(command, int(math.Pow(pacedKeys, random.Float64()))-1, shards)
		a.due = time.Duration(at * float64(time.Second))
		if wait && command != "GET" {
			a.text, a.replies = resp.AppendCommandStrings(a.text, "WAIT", "1", "0"), 2
		}
		all = append(all, a)
	}
	return all
}

func fillPaced(primaries []*server) {
	p := newPools(primaries)
	defer p.close()
	batches := make([]arrival, len(primaries))
	var all []arrival
	for number := range pacedKeys {
		a := newArrival("SET", number, len(primaries))
		batch := &batches[a.shard]
		batch.shard, batch.replies, batch.text = a.shard, batch.replies+1, append(batch.text, a.text...)
		if batch.replies == 100 {
			all, *batch = append(all, *batch), arrival{}
		}
	}
	p.play(append(all, slices.DeleteFunc(batches, func(a arrival) bool { return a.replies == 0 })...), 0)
}

// pacedCost returns the CPU time of the nodes, in milliseconds, for one second of arrivals.
func pacedCost(nodes []*server, shards int, rate float64, wait bool, seed uint64) float64 {
	arrivals, p := plan(shards, rate, wait, seed), newPools(nodes[:shards])
	defer p.close()
	before := cpu(nodes...)
	p.play(arrivals, time.Second)
	return (cpu(nodes...) - before).Seconds() * 1e3
}

// pooled is a connection with at most one arrival in flight.
type pooled struct {
	fd, shard, pendingReplies int
	file                      *os.File
	in                        *bufio.Reader
}

// pools gives each arrival the longest idle connection of its shard, as a client library does.
type pools struct {
	idle [][]*pooled
	busy []*pooled
}

func newPools(primaries []*server) *pools {
	p := &pools{idle: make([][]*pooled, len(primaries))}
	var pings []arrival // so that the servers have accepted all connections before a measurement
	for shard, s := range primaries {
		for range poolSize {
			fd := must(unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))
			check(unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1))
			err := error(unix.EINTR)
			for err == unix.EINTR {
				err = unix.Connect(fd, &unix.SockaddrInet4{Port: s.port, Addr: [4]byte{127, 0, 0, 1}})
			}
			check(err)
			file := os.NewFile(uintptr(fd), s.name)
			p.idle[shard] = append(p.idle[shard], &pooled{fd: fd, shard: shard, file: file, in: bufio.NewReader(file)})
			pings = append(pings, arrival{shard: shard, replies: 1, text: []byte("PING\r\n")})
		}
	}
	p.play(pings, 0)
	return p
}

func (p *pools) close() {
	for _, c := range slices.Concat(p.idle...) {
		check(c.file.Close())
	}
}

// play sends each arrival when it is due, and returns after all replies and no earlier than length.
func (p *pools) play(arrivals []arrival, length time.Duration) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	check(unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0))
	began := time.Now()
	for _, a := range arrivals {
		for time.Since(began) < a.due {
			p.collect(a.due - time.Since(began))
		}
		for len(p.idle[a.shard]) == 0 {
			p.collect(waitLimit)
		}
		c := p.idle[a.shard][0]
		p.idle[a.shard], p.busy, c.pendingReplies = p.idle[a.shard][1:], append(p.busy, c), a.replies
		must(c.file.Write(a.text))
	}
	for len(p.busy) > 0 {
		p.collect(waitLimit)
	}
	time.Sleep(length - time.Since(began))
}

// collect waits for replies until the timeout, and reads those that have begun to arrive.
func (p *pools) collect(timeout time.Duration) {
	fds := make([]unix.PollFd, len(p.busy))
	for i, c := range p.busy {
		fds[i] = unix.PollFd{Fd: int32(c.fd), Events: unix.POLLIN}
	}
	ready, err := unix.Ppoll(fds, new(unix.NsecToTimespec(max(timeout, 0).Nanoseconds())), nil)
	if err == unix.EINTR {
		return
	}
	check(err)
	if ready == 0 && timeout == waitLimit {
		log.Fatal("a node did not reply")
	}
	for i, c := range p.busy {
		for more := fds[i].Revents != 0; more; more = c.in.Buffered() > 0 {
			check(skipReply(c.in))
			c.pendingReplies--
		}
		if c.pendingReplies == 0 {
			p.idle[c.shard] = append(p.idle[c.shard], c)
		}
	}
	p.busy = slices.DeleteFunc(p.busy, func(c *pooled) bool { return c.pendingReplies == 0 })
}
