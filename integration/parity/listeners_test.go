//go:build integration

package parity

import (
	"fmt"
	"sync"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// subscribers must receive every message of one publisher, in order. Some also listen to evictions.
func subscribers(m *mix, id string) {
	const rounds = 20
	size, listeners := pick(m, kb, 20*kb, 400*kb), 1+m.rand.IntN(3)
	burst := max(1, pick(m, mb, 8*mb, 12*mb)/size/rounds)
	total := rounds * burst * size
	listeners = min(listeners, (maxMessages-m.messages)/total)
	if listeners == 0 {
		return
	}
	m.messages += listeners * total

	channel := id + ":events"
	m.actors = append(m.actors, &actor{name: fmt.Sprintf("%s publisher of %d KB messages", id, size/kb), holds: burst * size, run: func(s *session) {
		for round := range rounds {
			time.Sleep(time.Until(s.link.start.Add(time.Duration(round) * 3 * tick)))
			var messages [][]string
			for i := range burst {
				messages = append(messages, []string{"PUBLISH", channel, fmt.Sprintf("%d %d %s", round*burst+i, time.Since(s.link.start), payload(size))})
			}
			s.pipeline(messages...)
		}
	}})
	for i := range listeners {
		channels := pick(m, []string{channel}, []string{channel, "__keyevent@0__:evicted"})
		a := &actor{name: fmt.Sprintf("%s subscriber %d of %d MB", id, i, total/mb), host: m.drawHost(), resp3: pick(m, false, true), holds: total}
		a.prepare = func(s *session) {
			s.do(proc.Words("SUBSCRIBE", channels)...)
			for range channels[1:] {
				s.receive()
			}
		}
		a.run = func(s *session) { receiveMessages(s, channel, rounds*burst) }
		m.actors = append(m.actors, a)
	}
}

func receiveMessages(s *session, channel string, count int) {
	for next := 0; next < count && s.connected(); {
		wait := s.startWait()
		message := s.receive().Elems
		if len(message) != 3 || message[1].Text() != channel {
			continue
		}
		var number int
		var published time.Duration
		fmt.Sscanf(string(message[2].Str[:min(40, len(message[2].Str))]), "%d %d", &number, &published)
		s.expect(number == next, fmt.Sprintf("message %d instead of %d", number, next))
		next = number + 1
		if at := s.link.start.Add(published); at.After(wait.began) {
			wait.began = at
		}
		s.endWait(wait, "a message")
	}
}

// tracking is a client-side cache, which must be told of every key that another client deletes.
func tracking(m *mix, id string) {
	const count, batch = 2000, 20
	prefix := fmt.Sprintf("{%s}:%s:", id, payload(100))
	var keys []string
	for i := range count {
		keys = append(keys, fmt.Sprint(prefix, i))
		m.data = append(m.data, []string{"SET", keys[i], "profile", "EX", "3600"})
	}

	var deleted []string // the writer owns it until it is done
	var writing sync.WaitGroup
	writing.Add(1)
	m.actors = append(m.actors, &actor{name: id + " writer of tracked keys", holds: 4 * kb, run: func(s *session) {
		defer writing.Done()
		for round := range s.every(tick) {
			if round == count/batch {
				return
			}
			var requests [][]string
			for _, key := range keys[round*batch:][:batch] {
				requests = append(requests, []string{"DEL", key})
			}
			for i, reply := range s.pipeline(requests...) {
				if reply.Int == 1 {
					deleted = append(deleted, requests[i][1])
				}
			}
		}
	}})

	mode := pick(m, nil, []string{"BCAST", "PREFIX", prefix})
	a := &actor{name: fmt.Sprint(id, " tracking client, broadcast ", mode != nil), host: m.drawHost(), resp3: true, holds: count * 200}
	invalid := map[string]bool{} // owned by a
	record := func(push resp.Value) {
		if len(push.Elems) != 2 {
			return
		}
		names := push.Elems[1].Texts()
		if push.Elems[1].IsNull() {
			names = keys
		}
		for _, key := range names {
			invalid[key] = true
		}
	}
	a.prepare = func(s *session) {
		s.onPush = record
		s.do(proc.Words("CLIENT", "TRACKING", "ON", mode)...)
		s.do(proc.Words("MGET", keys)...)
	}
	a.run = func(s *session) {
		for range s.every(2 * tick) {
			s.do("PING")
		}
		writing.Wait()
		defer s.endWait(s.startWait(), "invalidations")
		for _, key := range deleted {
			for !invalid[key] && s.connected() {
				record(s.receive())
			}
		}
	}
	m.actors = append(m.actors, a)
}
