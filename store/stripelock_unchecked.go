//go:build !invariants && !race

package store

import "github.com/sextantdb/sextant/store/internal/lockqueue"

type stripeLock struct{ lockqueue.Lock }

func (*stripeLock) lend()             {}
func (*Store) requireMayWait(*stripe) {}
