package progress

// Intake decides when a replica may acknowledge a part of the stream before it has applied it, and tracks the resulting promise.
// Until the promise ends, the replica must apply the stream even if its link is stopped or paused, and report Promised to elections.
// The zero value has promised nothing.
type Intake struct {
	promised int64
	batches  uint64 // that have begun
	applying bool
}

// Copy describes a replica's data for an Intake.
type Copy struct {
	Strict  bool // the replica is in strict mode
	Durable bool // it vouches after a crash for all that it has acknowledged
	Current bool // it has caught up with its primary
	Flawed  bool // a command has failed, or the stream was corrupt
}

// MayPromise reports whether a replica with this copy acknowledges what it has only received.
func (c Copy) MayPromise() bool { return c.Strict && !c.Durable && c.Current && !c.Flawed }

// BeginBatch records that the applier executes commands, and may have to wait for a reader's locks.
func (t *Intake) BeginBatch() {
	t.batches++
	t.applying = true
}

// EndBatch ends that state.
func (t *Intake) EndBatch() { t.applying = false }

// Batch returns the number of the running batch, or 0.
func (t *Intake) Batch() uint64 {
	if !t.applying {
		return 0
	}
	return t.batches
}

// Promise extends the promise to the received offset, and reports whether it did. It does so only while the given batch is running,
// because between two batches the applier may decide to stop.
func (t *Intake) Promise(batch uint64, received int64, c Copy) bool {
	if batch == 0 || batch != t.Batch() || !c.MayPromise() {
		return false
	}
	t.promised = received
	return true
}

// Promised returns the offset that the replica has promised to apply, or 0. It may be inside a unit, which is then not committed.
func (t *Intake) Promised() int64 { return t.promised }

// Broken reports whether the replica may have acknowledged a write that it cannot apply. It must then leave the in-sync set before
// it calls Settle.
func (t *Intake) Broken(c Copy) bool { return t.promised != 0 && c.Flawed }

// Settle ends the promise. Call it when the applier has processed every byte that was received.
func (t *Intake) Settle() { t.promised = 0 }
