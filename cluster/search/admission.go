package search

import (
	"errors"
	"time"

	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/resp"
)

// This file makes queries wait for memory. A query that does not fit gives up its memory, waits, and starts over, so two queries
// never wait for each other's memory.

const (
	// errContended ends an attempt that may succeed with priority. It does not leave the node.
	errContended resp.Error = "OOM Other search queries are using the memory"

	// shortagePoll paces the wait for clients to read their replies and cursors, which has no signal.
	shortagePoll = 20 * time.Millisecond
)

// priority is a semaphore for the one query that may grow to queryLimit whatever the others hold. A node has one for the queries of
// its clients, and one for their subqueries. The holder of the first may wait for the second on any node, but not the reverse.
type priority chan struct{}

// shortage ends an attempt whose result cannot stay in memory now. The function reports whether the shortage is over.
type shortage func() bool

func (shortage) Error() string { return string(errQueryMemory) }

// withMemory repeats an attempt until its memory fits or the deadline passes. An attempt that fails must have no effect.
func (c *call) withMemory(p priority, attempt func() error) error {
	for {
		err := attempt()
		if errors.Is(err, errContended) {
			err = c.withPriority(p, attempt)
		}
		over, short := errors.AsType[shortage](err)
		if !short {
			return err
		}
		c.budget.release()
		if err = c.await(over); err != nil {
			return err
		}
	}
}

// withPriority runs an attempt that cannot fail with errContended. A command that holds all stripes does not queue, because the
// holder of p may need them.
func (c *call) withPriority(p priority, attempt func() error) error {
	c.budget.release()
	if c.txn == nil {
		c.s.waiters.Add(1)
		select {
		case p <- struct{}{}:
			c.s.waiters.Add(-1)
			defer func() { <-p }()
		case <-c.ctx.Done():
			c.s.waiters.Add(-1)
			return errQueryMemory
		}
	}
	c.budget.part = &c.s.memory.priority
	err := attempt()
	c.budget.part.Add(-c.budget.held.Load())
	c.budget.part = nil
	return err
}

// await waits for the end of a shortage, unless the command holds the stripes.
func (c *call) await(over shortage) error {
	c.s.waiters.Add(1)
	defer c.s.waiters.Add(-1)
	for c.txn == nil && sleep.For(c.ctx, shortagePoll) {
		if over() {
			return nil
		}
	}
	return errQueryMemory
}

// admitResult returns a shortage if a large reply or cursor has to wait for the node's working memory. Unlike a running query, it
// stays until the client reads it.
func (c *call) admitResult(bytes int64) error {
	fits := func() bool { return c.s.deps.WorkingRoom() >= -c.budget.held.Load() }
	if bytes <= smallQueryBytes || c.txn != nil || fits() {
		return nil
	}
	return shortage(fits)
}

// admitCursor counts the memory of a new cursor, or returns why it does not fit beside the open ones.
func (c *call) admitCursor(k *cursor) error {
	bytes, open := k.bytes(), &c.s.memory.cursors
	if bytes > c.s.cursorLimit() {
		return errQueryMemory
	}
	k.budget.set(bytes)
	if open.Load() <= c.s.cursorLimit() {
		return nil
	}
	k.budget.release()
	return shortage(func() bool { return open.Load()+bytes <= c.s.cursorLimit() })
}

// awaitGrowth waits until k may grow: the cursors are within their limit, or k is the one that may exceed it.
func (c *call) awaitGrowth(k *cursor) error {
	memory := &c.s.memory
	mayGrow := func() bool {
		return memory.cursors.Load() <= c.s.cursorLimit() || memory.growing.Load() == &k.budget || memory.growing.CompareAndSwap(nil, &k.budget)
	}
	if mayGrow() {
		return nil
	}
	return c.await(mayGrow)
}
