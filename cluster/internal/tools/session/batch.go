package session

import "time"

const (
	// A follower sends its queued commands when they reach either limit.
	WriteBatchCommands = 4096
	WriteBatchBytes    = 1 << 20
)

const (
	// A batch of RESTORE commands is sent when it reaches either limit. Each primary has one in flight and one being filled.
	LoadBatchKeys  = 512
	LoadBatchBytes = 256 << 10
	// LoadTimeout allows for decoding the largest value that a node accepts.
	LoadTimeout = 5 * time.Minute
)
