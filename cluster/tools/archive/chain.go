package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	logMagic = "SEXTLOG1"
	// maxHeaderBytes allows for the positions of thousands of shards.
	maxHeaderBytes = 4 << 20
	tickLength     = 100 * time.Millisecond
)

// Tick numbers the intervals of 100 ms since the Unix epoch, by the primaries' clocks.
type Tick int64

// End returns the time that a cut after t restores.
func (t Tick) End() time.Time { return time.UnixMilli(int64(t+1) * tickLength.Milliseconds()).UTC() }

func (t Tick) String() string { return t.End().Format(time.RFC3339Nano) }

// TickBefore returns the last tick that has ended at the given time.
func TickBefore(at time.Time) Tick { return Tick(at.UnixMilli()/tickLength.Milliseconds() - 1) }

// Kind is the purpose of a log object.
type Kind string

const (
	// Start begins the log, or continues it after a gap. Only a later base makes the following objects restorable.
	Start Kind = "start"
	// Writes has the records of the ticks since its predecessor. No other kind has a body.
	Writes Kind = "writes"
	// Seal ends a generation. Only its Successor may continue the log.
	Seal Kind = "seal"
	// Resume begins the next generation with the data as of the seal.
	Resume Kind = "resume"
)

// Header describes a log object. It is not encrypted, so an archiver needs no private key to continue the log.
type Header struct {
	Archive    string `json:"archive"` // a random ID
	Seq        int64  `json:"seq"`     // from 1
	Prev       string `json:"prev"`    // the Hash of the predecessor
	Kind       Kind   `json:"kind"`
	Generation int64  `json:"generation"`
	Cluster    string `json:"cluster"`           // the ID of the generation's source
	Start      int64  `json:"start"`             // the Seq of the latest Start
	Tick       Tick   `json:"tick"`              // the log is complete up to and including this tick
	Total      int64  `json:"total"`             // the stored bytes of all bodies so far
	Flushed    int64  `json:"flushed,omitempty"` // the Seq of the latest object with a flush
	Stated     int64  `json:"stated,omitempty"`  // the Seq of the latest object with a State
	// IntervalMs, if set, is the time between the archiver's objects. It exceeds the default of a second.
	IntervalMs int64 `json:"interval_ms,omitempty"`
	// Position is where the source's feed continues after Tick.
	Position json.RawMessage `json:"position,omitempty"`

	Reason    string `json:"reason,omitempty"`    // for a gap
	Successor string `json:"successor,omitempty"` // of a Seal: a cluster ID
	Forced    bool   `json:"forced,omitempty"`    // of a Seal: the source may have later writes
	// Final, if set, says that the source is demoted, and that the log has all its writes. It is the epoch of that role.
	Final int64 `json:"final,omitempty"`

	Encoding string `json:"encoding,omitempty"` // of the body: the Suffix of its Codec
	Bytes    int64  `json:"bytes,omitempty"`
	SHA256   string `json:"sha256,omitempty"`

	// Hash is the checksum of the stored header. It covers the body and all earlier objects.
	Hash string `json:"-"`
}

// Next returns the header of the object after h, with the same tick and position. After a seal, it belongs to the successor.
func (h *Header) Next(kind Kind) Header {
	next := Header{
		Archive: h.Archive, Seq: h.Seq + 1, Prev: h.Hash, Kind: kind, Generation: max(h.Generation, 1), Cluster: h.Cluster,
		Start: h.Start, Tick: h.Tick, Total: h.Total, Flushed: h.Flushed, Stated: h.Stated, Position: h.Position,
	}
	if h.Kind == Seal {
		next.Generation, next.Cluster, next.Position = h.Generation+1, h.Successor, nil
	}
	if kind == Start {
		next.Start = next.Seq
	}
	return next
}

// MaxInterval bounds Header.Interval, so that the lag of a standby stays below the minute at which it is reported.
const MaxInterval = 30 * time.Second

// Interval returns the time after which the next object is due, if there are writes.
func (h *Header) Interval() time.Duration {
	return time.Duration(min(max(h.IntervalMs, 1000), MaxInterval.Milliseconds())) * time.Millisecond
}

// follows fails unless h may come after prev. A seal may follow a seal, because the successor can be lost before it resumes.
func (h *Header) follows(prev *Header) error {
	switch want := prev.Next(h.Kind); {
	case h.Archive != want.Archive:
		return errors.New("it belongs to another archive")
	case h.Prev != want.Prev || h.Seq != want.Seq:
		return errors.New("it does not continue the previous object")
	case h.Generation != want.Generation || h.Cluster != want.Cluster:
		return fmt.Errorf("generation %d belongs to cluster %s", want.Generation, want.Cluster)
	case h.Kind == Writes && prev.Kind == Seal, h.Kind == Resume && prev.Kind != Seal, h.Start != want.Start:
		return fmt.Errorf("kind %q cannot follow kind %q", h.Kind, prev.Kind)
	case h.Tick < prev.Tick && h.Kind != Start:
		return errors.New("its time precedes that of the previous object")
	}
	return nil
}

// encode returns the bytes before the body, and sets Hash.
func (h *Header) encode() ([]byte, error) {
	text, err := json.Marshal(h)
	if len(text) > maxHeaderBytes {
		err = fmt.Errorf("the header of a log object has %d bytes", len(text))
	}
	sum := sha256.Sum256(text)
	h.Hash = hex.EncodeToString(sum[:])
	return frameHeader(text), err
}

func frameHeader(text []byte) []byte {
	sum := sha256.Sum256(text)
	return append(append(binary.BigEndian.AppendUint32([]byte(logMagic), uint32(len(text))), sum[:]...), text...)
}

func readHeader(from io.Reader) (h Header, _ error) {
	var prefix [len(logMagic) + 4 + sha256.Size]byte
	if _, err := io.ReadFull(from, prefix[:]); err != nil {
		return h, err
	}
	rest, ok := bytes.CutPrefix(prefix[:], []byte(logMagic))
	if !ok {
		return h, errors.New("it is not in a log format that this version reads")
	}
	text, err := io.ReadAll(io.LimitReader(from, int64(min(binary.BigEndian.Uint32(rest), maxHeaderBytes))))
	if err != nil {
		return h, err
	}
	if sha256.Sum256(text) != [sha256.Size]byte(rest[4:]) {
		return h, errors.New("its header does not match its checksum")
	}
	if err := json.Unmarshal(text, &h); err != nil {
		return h, err
	}
	h.Hash = hex.EncodeToString(rest[4:])
	if known := h.Kind == Writes || h.Bytes == 0 && (h.Kind == Start || h.Kind == Seal || h.Kind == Resume); !known || h.Bytes < 0 {
		return h, fmt.Errorf("it has the kind %q and %d bytes", h.Kind, h.Bytes)
	}
	return h, nil
}

// Defect says what is wrong with an object.
type Defect string

const (
	Missing Defect = "missing"
	Damaged Defect = "damaged"
	Foreign Defect = "foreign"
)

// ObjectError reports a log object that cannot be used. A failure of the storage is never an ObjectError.
type ObjectError struct {
	Seq    int64
	Defect Defect
	Cause  error // nil if the object is Missing
}

func (e *ObjectError) Error() string {
	if e.Cause == nil {
		return fmt.Sprintf("%s is %s", objectName(e.Seq), e.Defect)
	}
	return fmt.Sprintf("%s is %s: %v", objectName(e.Seq), e.Defect, e.Cause)
}

// IsMissing reports whether err says that a log object does not exist.
func IsMissing(err error) bool {
	e, ok := errors.AsType[*ObjectError](err)
	return ok && e.Defect == Missing
}
