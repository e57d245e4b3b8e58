package crossshard

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/plan"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
)

// This file runs blocking commands, such as BLPOP, across shards. A blocked client holds no slots. The entry node
// long-polls the owners for a change of the keys, which consumes no element, and then runs the command again without
// blocking. Clients with the same command form a queue, and only the first retries, so a push causes one attempt for
// each entry node rather than for each client.

const (
	// longPoll is how long an owner lets a poll wait for a change. The entry node then retries the command anyway,
	// which also covers idle entries of a consumer group, SWAPDB and a change of the owner.
	longPoll = time.Second
	// listenerTTL is how long an owner remembers changes between two such requests.
	listenerTTL = 3 * longPoll
)

// waitQueue is the clients of this node that wait with the same command.
type waitQueue struct {
	turn    chan struct{} // capacity 1; held by the first client
	ready   chan struct{} // capacity 1; an attempt may find data
	stop    context.CancelFunc
	clients int // guarded by waitQueues.mu
}

type waitQueues struct {
	mu     sync.Mutex
	byName map[string]*waitQueue
}

func (s *Service) joinQueue(w *plan.Wait) (q *waitQueue, leave func()) {
	all, name := &s.queues, w.Queue()
	all.mu.Lock()
	defer all.mu.Unlock()
	q = all.byName[name]
	if q == nil {
		ctx, stop := context.WithCancel(s.lifetime)
		q = &waitQueue{turn: make(chan struct{}, 1), ready: make(chan struct{}, 1), stop: stop}
		if all.byName == nil {
			all.byName = map[string]*waitQueue{}
		}
		all.byName[name] = q
		s.running.spawn(func() { s.pollOwners(ctx, w.Again.DB, w.Keys, q.ready) })
	}
	q.clients++
	return q, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		q.clients--
		if q.clients == 0 {
			q.stop()
			delete(all.byName, name)
		}
	}
}

// block continues a command whose first attempt found nothing. The timeout never interrupts an attempt, which may have taken an
// element already.
func (s *Service) block(ctx context.Context, r *Request, w *plan.Wait, began time.Time) ([]byte, error) {
	r.Commands = []plan.Command{w.Again}
	p, refusal := s.planner.Plan(&r.Request)
	if refusal != "" {
		return nil, refusal
	}
	var timeout <-chan time.Time
	if w.Timeout > 0 {
		timer := time.NewTimer(w.Timeout - time.Since(began))
		defer timer.Stop()
		timeout = timer.C
	}
	q, leave := s.joinQueue(w)
	defer leave()
	s.blocked.Add(1)
	defer s.blocked.Add(-1)
	r.Client.SetBlocked(true)
	unblocked, withError := r.Client.Unblocked()
	var turn chan<- struct{} = q.turn
	var ready <-chan struct{} // nil until it is this client's turn
	for {
		select {
		case turn <- struct{}{}:
			turn, ready = nil, q.ready
			defer func() { <-q.turn }()
		case <-ready:
			if reply, err := s.execute(ctx, r, p); err != nil || !plan.IsNull(reply) {
				signal(q.ready) // there may be more
				return reply, err
			}
			if err := r.Client.Owe(ctx, false); err != nil {
				return nil, err
			}
		case <-unblocked:
			if withError() {
				return nil, resp.ErrUnblocked
			}
			return nullArray(r.Proto), nil
		case <-timeout:
			return nullArray(r.Proto), nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// pollOwners keeps one poll outstanding on each owner of keys. After ctx has ended it lets the last polls time out,
// because cancelling a request closes its connection.
func (s *Service) pollOwners(ctx context.Context, db int, keys [][]byte, ready chan<- struct{}) {
	token := txn.ID{Origin: s.origin, Seq: s.attempts.Add(1)}.String()
	polling, answered := map[bus.NodeID]bool{}, make(chan bus.NodeID)
	recheck := time.NewTicker(longPoll / 4) // for owners that the view has gained
	defer recheck.Stop()
	for {
		v := s.node.View()
		for _, key := range keys {
			if owner := ownerOf(v, s.store.Slot(key)); owner != nil && !polling[owner.ID] {
				polling[owner.ID] = true
				s.running.spawn(func() {
					s.poll(owner.ID, token, db, keys)
					select {
					case answered <- owner.ID:
					case <-ctx.Done():
					}
				})
			}
		}
		select {
		case node := <-answered:
			delete(polling, node)
			signal(ready)
		case <-recheck.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Service) poll(node bus.NodeID, token string, db int, keys [][]byte) {
	ctx, cancel := context.WithTimeout(s.lifetime, 2*longPoll)
	defer cancel()
	if node == s.node.View().Self {
		s.listeners.await(ctx, s.disp, token, db, keys)
		return
	}
	argv := append([][]byte{[]byte("CLUSTER"), []byte("TXNWAIT"), []byte(token), strconv.AppendInt(nil, int64(db), 10)}, keys...)
	if d := s.node.Send(ctx, node, argv); string(d.Reply) != "+OK\r\n" {
		sleep.For(ctx, longPoll/4) // the node is down, and its successor is not known yet
	}
}

// listener is the owner's state for one waitQueue.
type listener struct {
	changed chan struct{} // capacity 1
	stop    func()
	expires time.Time // guarded by listeners.mu
}

type listeners struct {
	mu      sync.Mutex // taken before stripes
	byToken map[string]*listener
}

// await returns when one of keys has changed since the last call with token, or after longPoll. The first call returns at once,
// because a key may have changed before it.
func (all *listeners) await(ctx context.Context, d *dispatch.Dispatcher, token string, db int, keys [][]byte) {
	all.mu.Lock()
	l := all.byToken[token]
	if l == nil {
		l = &listener{changed: make(chan struct{}, 1)}
		l.stop = d.Listen(db, keys, func() { signal(l.changed) })
		signal(l.changed)
		if all.byToken == nil {
			all.byToken = map[string]*listener{}
		}
		all.byToken[token] = l
	}
	l.expires = time.Now().Add(listenerTTL)
	all.mu.Unlock()
	timer := time.NewTimer(longPoll)
	defer timer.Stop()
	select {
	case <-l.changed:
	case <-timer.C:
	case <-ctx.Done():
	}
}

func (all *listeners) expire() {
	all.mu.Lock()
	defer all.mu.Unlock()
	now := time.Now()
	for token, l := range all.byToken {
		if now.After(l.expires) {
			l.stop()
			delete(all.byToken, token)
		}
	}
}
