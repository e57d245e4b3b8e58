package protocol

// Frame is a message between the two ends of a job; docs/internals/formats.md specifies its encoding.
type Frame struct {
	Kind    FrameKind
	Number  uint64
	Payload []byte // when received, valid until the next frame
}

// FrameKind is the type of a Frame.
type FrameKind byte

// The kinds of frames.
const (
	FrameBegin    FrameKind = 'B' // number: the source's map version; payload: the target's shard id
	FrameSize     FrameKind = 'Z' // number: the memory that the keys take; payload: empty, "noevict", or "caches" and a list
	FrameLibrary  FrameKind = 'L' // payload: the code of a function library
	FrameCommands FrameKind = 'C' // number: the database; payload: RESP commands
	FrameSync     FrameKind = 'S' // acknowledged when the target's replicas have all earlier frames; number: see SyncVolatile
	FrameReady    FrameKind = 'R' // like FrameSync; number: the map version of the handoff; payload: Input.Mark
	FrameAck      FrameKind = '+' // number: see AckStoring; payload: may be "compresses" after FrameBegin, or Input.Mark after FrameReady
	FrameError    FrameKind = '-' // payload: the reason; ends the job

	FramePositions FrameKind = 'P' // only in a standby cluster; payload: the positions of the slots in its archive
)

// The numbers of FrameSync from a source.
const (
	SyncVolatile   = iota + 1 // start to store the copy if the target is persistent
	SyncPersistent            // start to store the copy, because the source is persistent
	SyncCommit                // store nothing
)

// The numbers of FrameAck.
const (
	AckStoring = iota + 1
	AckStored  // the last request to store is complete
)
