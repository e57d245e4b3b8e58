package search

import (
	"bytes"
	"cmp"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/resp"
)

// This file takes one question to one node, and brings its part back. Version 2 of the JSON package decodes the headers faster.

const errMalformed resp.Error = "ERR Another node sent an unexpected reply"

// subquery is a question that is on its way over a link.
type subquery struct {
	node    bus.NodeID
	op      operation
	arrival arrival
	started *endpoint.Started // nil if err is set
	err     error
}

func (c *call) ask(node bus.NodeID, q question) (*part, error) { return c.receive(c.begin(node, q)) }

// begin sends a question once. receive must follow. It also uses a link to reach this node, so that the dispatcher admits the request.
func (c *call) begin(node bus.NodeID, q question) *subquery {
	s := &subquery{node: node, op: q.Op, arrival: arrival{budget: &c.budget}}
	c.send(s, q, s.arrival.admit)
	return s
}

func (c *call) send(s *subquery, q question, admit func(bytes int64) bool) {
	deadline, _ := c.ctx.Deadline()
	q.TimeoutMs = max(time.Until(deadline).Milliseconds(), 0) + 1
	if q.Client == nil {
		q.Client = c.client()
	}
	header, err := json.Marshal(q)
	s.err = cmp.Or(err, c.ctx.Err())
	if s.err == nil {
		argv := append([][]byte{[]byte(shardCommand), header}, q.args...)
		request := endpoint.Call{Argv: argv, AsNode: true, Dedicated: true, Proto: c.out.Proto, Admit: admit}
		s.started = c.s.cluster.Endpoint.NodeClient().StartOnNode(s.node, request)
	}
}

// reply waits for the node's reply to send.
func (c *call) reply(s *subquery) (endpoint.Reply, error) {
	if s.err != nil {
		return nil, s.err
	}
	reply, err := s.started.Wait(c.ctx)
	if refusal := endpoint.Refusal(err); refusal != "" {
		return nil, refusal
	} else if err != nil {
		return nil, resp.Errorf("CLUSTERDOWN Node %s did not answer: %v", s.node, err)
	}
	return reply, reply.Err()
}

// receive waits for the part that begin has asked for.
func (c *call) receive(s *subquery) (*part, error) {
	reply, err := c.reply(s)
	if err = cmp.Or(s.arrival.end(int64(len(reply))), err); err != nil {
		return nil, err
	}
	p := &part{node: s.node}
	header, encoded, ok := splitPart(reply)
	if !ok || jsonv2.Unmarshal(header, p) != nil || s.op == opInfo && len(p.Slots) > 0 && p.Info == nil {
		return nil, errMalformed
	}
	p.encoded = encoded
	return p, nil
}

func writePart(w *resp.Writer, header, encoded []byte) {
	w.Array(2)
	w.Bulk(header)
	w.Bulk(encoded)
}

// splitPart reverses writePart without a copy.
func splitPart(reply []byte) (header, encoded []byte, ok bool) {
	rest, isPair := bytes.CutPrefix(reply, []byte("*2\r\n"))
	header, rest, hasHeader := cutBulk(rest)
	encoded, _, hasResult := cutBulk(rest)
	return header, encoded, isPair && hasHeader && hasResult
}

func cutBulk(b []byte) (bulk, rest []byte, ok bool) {
	line, rest, _ := bytes.Cut(b, []byte("\r\n"))
	digits, isBulk := bytes.CutPrefix(line, []byte("$"))
	n, err := strconv.Atoi(string(digits))
	if !isBulk || err != nil || n < 0 || n > len(rest)-2 {
		return nil, nil, false
	}
	return rest[:n:n], rest[n+2:], true
}

// askSelf is ask without a link. Like FT._SHARD, the answer has its own budget and its own turn for memory.
func (c *call) askSelf(node bus.NodeID, q question) (*part, error) {
	own := &call{s: c.s, ctx: c.ctx, cmd: c.cmd, args: q.args, in: c.in, budget: budget{s: c.s}}
	defer own.budget.release()
	q.Client = cmp.Or(q.Client, c.client())
	var p *part
	err := own.checkClient(&q)
	if err == nil {
		p, err = own.answerAsShard(&q)
	}
	if err != nil {
		c.denial.CompareAndSwap(nil, own.denial.Load())
		return nil, err
	}
	kept := own.budget.held.Load()
	if kept > smallQueryBytes || p.result == nil { // the encoding needs less than the query did
		p.encode()
		kept = int64(len(p.encoded))
	}
	for _, names := range [][][]byte{p.Names, p.Covered} {
		for _, name := range names {
			kept += int64(len(name))
		}
	}
	p.node = node
	own.budget.release()
	return p, c.budget.reserve(kept)
}
