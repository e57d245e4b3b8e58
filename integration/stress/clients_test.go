//go:build integration

package stress

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// prepare gives the nodes the state that the round needs. It removes the index and the notifications of earlier rounds, because either
// makes a replica apply its stream serially.
func (o *round) prepare() {
	for _, n := range o.nodes {
		s := o.newSession(n.Addr())
		notifications, index := "", "FT._DROPINDEXIFX docs"
		if o.mix.has(events) {
			notifications = "KEA"
		}
		if o.mix.has(searching) {
			index = "FT._CREATEIFNX " + indexDefinition
		}
		s.send([][]string{{"CONFIG", "SET", "notify-keyspace-events", notifications}})
		if s.isPrimary() {
			owned := s.ownedTags()
			for _, tag := range owned {
				s.do(fmt.Sprintf("DEL hot{%d} filler{%[1]d}0 filler{%[1]d}1", tag))
			}
			s.do(index + "; FUNCTION LOAD REPLACE <function-code>")
			if len(owned) > 0 && o.mix.has(hotKey) {
				s.do(fmt.Sprintf("EVAL <fill> 1 hot{%d}", owned[0]))
			}
			if o.caches {
				s.do("CONFIG SET maxmemory-cache-databases 1; SELECT 1")
			}
			if len(owned) > 0 && o.policy != "" {
				s.fill(owned)
			}
		}
		s.close()
	}
}

// ownedTags returns the hash tags that the node serves.
func (s *session) ownedTags() (owned []int) {
	var calls [][]string
	for tag := range tags {
		calls = append(calls, []string{"EXISTS", fmt.Sprintf("{%d}", tag)})
	}
	for tag, reply := range s.send(calls) {
		if reply.Err() == nil {
			owned = append(owned, tag)
		}
	}
	return owned
}

// fill writes incompressible values until the node evicts or refuses one.
func (s *session) fill(owned []int) {
	evicted := func() string { return proc.Field(s.do("INFO stats"), "evicted_keys") }
	noise := make([]byte, 16<<10)
	for i, before := 0, evicted(); evicted() == before; i++ {
		var calls [][]string
		for _, tag := range owned {
			_, _ = rand.Read(noise) // it never fails
			calls = append(calls, []string{"SET", fmt.Sprintf("filler{%d}%d", tag, i), string(noise), "EX", "100000"})
		}
		if s.last(calls).Err() != nil {
			return
		}
	}
}

// startClients gives every port the same work, whatever the role of its node.
func (o *round) startClients() {
	addrs, kinds := o.addrs(), o.mix.ordinary()
	for _, addr := range addrs {
		for range max(3, 16/len(addrs)) {
			o.repeat(addr, 4*time.Millisecond, func(s *session) { s.request(kinds) })
		}
		if o.mix.has(listening) {
			o.repeat(addr, 50*time.Millisecond, o.listen)
		}
	}
	for _, n := range o.nodes {
		o.repeat(n.Addr(), time.Millisecond, o.saturate)
		for i := 0; o.mix.has(hotKey) && i < 24/len(o.nodes); i++ {
			o.repeat(n.Addr(), time.Millisecond, o.readHotKey)
		}
	}
	for _, n := range o.sentinels {
		o.repeat(n.Addr(), 20*time.Millisecond, func(s *session) { s.request(append(mix{sentinel}, pick(s.random, kinds...))) })
	}
}

// draw returns a call of one of the kinds.
func (s *session) draw(kinds ...kind) [][]string {
	return s.calls(pick(s.random, catalog()[pick(s.random, kinds...)]...))
}

// request sends a short pipeline. Now and then the client hangs up instead of reading the replies.
func (s *session) request(kinds mix) {
	s.nextRequest()
	var calls [][]string
	for range 1 + s.random.IntN(4) {
		calls = append(calls, s.draw(kinds...)...)
	}
	calls = s.wrap(calls)
	if s.oneIn(40) {
		s.post(calls[:1+s.random.IntN(len(calls))])
		s.close()
	} else {
		s.send(calls)
	}
}

// listen lets messages pile up for a moment, and then reads up to the reply to RESET. It reads lines, because CLIENT REPLY inside
// MULTI leaves the array of EXEC incomplete. A demoted primary in strict mode replaces every held reply, including that to RESET.
func (o *round) listen(s *session) {
	defer s.close()
	s.nextRequest()
	calls := s.wrap(slices.Concat(s.draw(listening), s.draw(listening)))
	if !s.post(calls) {
		return
	}
	o.sleep(50 * time.Millisecond)
	if !s.post(s.pipeline("RESET; RESET")) { // CLIENT REPLY SKIP can hide one reply
		return
	}
	s.conn.Conn().SetReadDeadline(time.Now().Add(o.replyTimeout))
	for lines := bufio.NewReader(s.conn.Conn()); s.conn != nil; {
		if line, err := lines.ReadString('\n'); err != nil {
			s.broke(err, append(calls, []string{"RESET"}))
		} else if line == "+RESET\r\n" || line == "-"+string(resp.ErrInDoubt)+"\r\n" {
			return
		}
	}
}

// saturate writes pipelines to a primary that are long enough for its replica to apply them in parallel. Nothing overwrites the
// counters, so a write that the replica loses or repeats shows in its digest.
func (o *round) saturate(s *session) {
	owned := s.ownedTags()
	if len(owned) == 0 || !s.isPrimary() {
		o.sleep(50 * time.Millisecond)
		return
	}
	var calls [][]string
	for s.scattered = false; len(calls) < 250; {
		s.tag = pick(s.random, owned...)
		calls = append(calls, s.pipeline("SET bulk{<tag>}<n> <text>|SET bulk{<tag>}<n> <text> PX <n>|DEL bulk{<tag>}<n>"+
			"|INCR counter{<tag>}<n>|HINCRBY hash{<tag>}<bit> n 1|ZINCRBY sorted_set{<tag>}<bit> 1 <n>")...)
	}
	replies := s.send(slices.Repeat(calls, 6))
	for _, reply := range replies {
		if string(reply.Str) == "OK" {
			o.stored.Add(1)
		}
	}
	if slices.ContainsFunc(replies, isOOM) { // a node that cannot evict must keep replicating
		for _, tag := range owned {
			s.do(fmt.Sprintf("DEL filler{%d}%d", tag, s.random.IntN(32)))
		}
	}
}

func isOOM(reply resp.Value) bool { return bytes.HasPrefix(reply.Str, []byte("OOM ")) }

func (o *round) readHotKey(s *session) {
	owned := append(s.ownedTags(), 0)
	for o.ended.Err() == nil && strings.HasPrefix(s.do(fmt.Sprintf("SORT_RO hot{%d} LIMIT 0 1 ALPHA", owned[0])), "[0") {
	}
	o.sleep(50 * time.Millisecond) // the key has moved, or is gone
}
