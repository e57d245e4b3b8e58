//go:build integration

package costs

import "cmp"

// bound is the work that an operation's job requires of one process.
type bound struct {
	name string
	// These are multiples of the size of the data.
	read, written, replicated, memory float64
	// These replace defaultFixedBytes and defaultFixedMemory.
	fixedBytes, fixedMemory int
	reason                  string
}

const (
	kb = 1 << 10
	mb = 1 << 20

	// framing allows for the key names, lengths and checksums around the values.
	framing = 1.1
	// held is the memory of stored data: the allocator's size classes, the hash table, and the pages of a table that has grown.
	held = 1.5

	// defaultFixedBytes covers the configuration, the log, the cluster state, and the samples at both ends of the data files.
	defaultFixedBytes = 1 * mb
	// defaultFixedMemory covers buffers and garbage.
	defaultFixedMemory = 32 * mb
	// startMemory adds the program itself.
	startMemory = 64 * mb
	// restoreMemory adds the batches that a restore has in flight.
	restoreMemory = 128 * mb

	// minBytesPerCall is eight values, so a call for each key exceeds the bound.
	minBytesPerCall = 8 * kb
	// readsPerWrite allows for the replies to what a process sends.
	readsPerWrite = 0.5
	// fixedBytesPerCall applies to the fixed bytes, which are mostly lines and small files.
	fixedBytesPerCall = 2 * kb

	// Timers, heartbeats, the disk probe and the test's polling cost something in each second, so a slow run gets more.
	bytesPerSecond = 16 * kb
	callsPerSecond = 200
)

const (
	loadsOnce   = "it loads its files once"
	checksPages = "it compares the AOF in the page cache with the disk, and then loads it"
	movesNoData = "no data moves"
	streamsOnce = "it writes each key once, without a copy in memory"
)

var bounds = []bound{
	{name: "write", written: 1, memory: held, reason: "it appends each write to the AOF once"},
	{name: "idle: primary", fixedBytes: 64 * kb, reason: movesNoData},
	{name: "idle: replica", fixedBytes: 64 * kb, reason: movesNoData},

	{name: "clean stop", reason: "the AOF is already complete"},
	{name: "clean stop of a replica", reason: "the AOF is already complete"},
	{name: "stop with a final save", written: 1, reason: streamsOnce},

	{name: "clean start", read: 1, memory: held, fixedMemory: startMemory, reason: loadsOnce},
	{name: "start after a rewrite", read: 1, memory: held, fixedMemory: startMemory, reason: loadsOnce},
	{name: "start from an RDB file", read: 1, memory: held, fixedMemory: startMemory, reason: loadsOnce},
	{name: "start of a replica", read: 1, memory: held, fixedMemory: startMemory, reason: loadsOnce + ", and resumes with a partial sync"},
	{name: "start after a crash", read: 3, memory: held, fixedMemory: startMemory, reason: checksPages},
	{name: "start with a torn record", read: 3, memory: held, fixedMemory: startMemory, reason: checksPages + "; it searches only the torn record"},

	{name: "save", written: 1, reason: streamsOnce},
	{name: "AOF rewrite", written: 1, reason: streamsOnce},

	{name: "full sync: primary", written: 1, reason: streamsOnce},
	{name: "full sync: replica", replicated: 1, written: 2, read: 2, memory: held,
		reason: "it receives an RDB file, loads it, and copies it as the base of its AOF"},
	{name: "partial sync: primary", written: 0.02, reason: "it appends and sends the new writes, which are a hundredth of the data"},
	{name: "partial sync: replica", replicated: 0.01, written: 0.01, reason: "it receives and appends only the writes that it has missed"},
	{name: "failover: old primary", reason: movesNoData},
	{name: "failover: new primary", reason: movesNoData},

	{name: "backup: node", written: 1, reason: streamsOnce},
	{name: "backup: tool", read: 2, written: 1, fixedMemory: startMemory, reason: "it receives and writes the file, and reads it once to verify it"},
	{name: "restore: node", memory: held, reason: "without an AOF, it only stores the keys"},
	{name: "restore: tool", read: 2, written: 1, fixedMemory: restoreMemory, reason: "it verifies the file, and then reads it again to send each key"},

	{name: "reshard of half: source", written: 0.5, reason: "it sends each moved key once"},
	{name: "reshard of half: target", read: 0.5, written: 0.5, memory: 0.5 * held, reason: "it receives each moved key, and writes it to its AOF"},
	{name: "reshard: tool", fixedMemory: startMemory, reason: "the keys do not pass through it"},
}

// limits returns the highest counts that are right for an operation that took the given time.
func (b bound) limits(dataBytes int, seconds float64) (limits [counts]int) {
	fixed := float64(cmp.Or(b.fixedBytes, defaultFixedBytes))
	data := float64(dataBytes) * framing
	bytes := func(multiple float64) int { return int(multiple*data + fixed + seconds*bytesPerSecond) }
	calls := func(multiple float64) int {
		return int(multiple*data/minBytesPerCall + fixed/fixedBytesPerCall + seconds*callsPerSecond)
	}
	return [counts]int{
		bytesRead: bytes(b.read), bytesWritten: bytes(b.written), bytesReplicated: bytes(b.replicated),
		readCalls: calls(b.read + b.written*readsPerWrite), writeCalls: calls(b.written),
		peakMemory: int(b.memory*data) + cmp.Or(b.fixedMemory, defaultFixedMemory),
	}
}
