//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
)

// writeOnCopies is a transaction that the entry node runs on copies: a script, or a MULTI that renames a key into another slot.
func writeOnCopies(w *world, l *lane) *request {
	q := transaction(w, l)
	if !w.endpoint {
		return q
	}
	if draft := l.tag + "draft" + q.keys[1]; rand.IntN(2) == 0 {
		q.commands = [][]string{{"MULTI"}, {"INCR", draft}, {"RENAME", draft, q.keys[1]}, {"INCR", q.keys[0]}, {"EXEC"}}
	} else {
		q.commands = [][]string{{"EVAL", "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])", "2", q.keys[0], q.keys[1]}}
	}
	return q
}

// anyTransaction mixes both kinds.
func anyTransaction(w *world, l *lane) *request {
	if rand.IntN(3) == 0 {
		return writeOnCopies(w, l)
	}
	return transaction(w, l)
}

// failOverWithoutACommonPassword makes all connections to a new primary depend on the members' identities.
func failOverWithoutACommonPassword(w *world, a, _, _ *node) {
	for i, n := range w.nodes {
		n.MustRetry("CONFIG", "SET", "requirepass", fmt.Sprint("own", i))
	}
	w.crash(a)
	w.requireService(failoverLimit)
}
