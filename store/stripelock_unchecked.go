//go:build !invariants && !race

package store

import "sync"

type stripeLock struct{ sync.Mutex }

func (*stripeLock) lend()             {}
func (*Store) requireMayWait(*stripe) {}
