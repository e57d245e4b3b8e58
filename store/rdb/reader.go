package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/value"
)

// Kind says what Reader.Next has found.
type Kind byte

const (
	KindKey      Kind = iota // a key with its value
	KindAux                  // a field about the file: Key is its name, Text its value
	KindSize                 // hint: database DB has Keys keys, Expiring of which expire
	KindSlotSize             // the same for Slot of database DB
	KindFunction             // a function library: Text is its code
	KindEnd                  // the file is complete and its checksum right
)

// Record is one item of a file. Its bytes and its Object belong to the Reader until the next
// call of Next.
type Record struct {
	Kind   Kind
	Offset int64 // of the item in the file, after decompression
	Size   int64 // of a key with its attributes and value, after decompression
	DB     int
	Attributes

	Key   []byte
	Value Value  // of KindKey
	Text  []byte // the value of a field, the code of a function

	// Altered says how Value differs from the input, which Sextant cannot represent exactly. It is "" for an exact copy.
	Altered string

	Keys, Expiring uint64
	Slot           uint16
}

// ReaderOptions bound what a file may contain.
type ReaderOptions struct {
	// Databases is how many there may be; a key in another one is refused.
	Databases int
	// AcceptNewer admits a file or payload whose version is newer than those known. Reading then fails at the first unknown type
	// or opcode.
	AcceptNewer bool
	// Warn, when set, is called once for an input with such a version, and once for a file whose keys lose a flag.
	Warn func(warning string)
	// SkipChecksum reads past a missing or wrong checksum (rdbchecksum no).
	SkipChecksum bool
	// Limits say which collections stay compact; the zero value stands for Redis' defaults.
	Limits value.Limits
	// Skipped, when set, is told of every key that is left out because there is nothing in it.
	Skipped func(key []byte)
	// SkipModuleKeys leaves out the keys whose type belongs to a module, instead of refusing them. The auxiliary records of
	// modules are always left out.
	SkipModuleKeys bool
	// SkippedModule, when set, is called for each key and non-empty auxiliary record of a module that is left out.
	SkippedModule func(ModuleData)
	// Altered, when set, is called for each key with a Record.Altered.
	Altered func(*Record)
	// HideKeys keeps the names of keys out of errors.
	HideKeys bool
	// Pool, when set to a store's ObjectPool, makes a Reader or PayloadParser decode large collections directly into that store's
	// memory. The next call of Next, or Release, frees an Object that has not been stored there.
	Pool *pool.Pool
	// Canceled, once it reports true, makes a PayloadParser fail at the next element of a collection. It may be nil.
	Canceled func() bool
	// Reserve, when set, is called before a Reader reads, expands or returns about that many bytes. Next returns its error.
	Reserve func(bytes int64) error
}

func (o *ReaderOptions) warn(warning string) {
	if o.Warn != nil {
		o.Warn(warning)
	}
}

func (o *ReaderOptions) limits() value.Limits {
	if o.Limits == (value.Limits{}) {
		return value.DefaultLimits()
	}
	return o.Limits
}

// UnsupportedError refuses input that is well formed but not for us: a newer version, more
// databases, data of a module.
type UnsupportedError struct {
	Offset int64
	Reason string

	cause  error  // ErrModuleValue or nil
	module string // the name of the type, with ErrModuleValue
}

func (e *UnsupportedError) Error() string {
	return fmt.Sprintf("%s (RDB offset %d)", e.Reason, e.Offset)
}

// Reader reads an RDB file or stream item by item. One goroutine uses it at a time.
type Reader struct {
	d       *Decoder
	o       ReaderOptions
	source  *Decoder      // d, or the Decoder of the compressed input
	inflate *decompressor // nil unless the input is compressed
	db      int
	key     []byte
	search  searchDefinitions

	// emptySkipped counts keys that were left out because their value had no element.
	emptySkipped int64

	// unchecked is set at the end when there was no checksum to compare: the file is older
	// than version 5 or was written without.
	unchecked bool
}

// NewReader returns a Reader of src. It reads ahead: see Rest.
func NewReader(src io.Reader, o ReaderOptions) *Reader {
	r := &Reader{d: newStreamDecoder(src), o: o}
	r.source = r.d
	r.d.noCRC = o.SkipChecksum
	r.d.limits = o.limits()
	r.d.reserver = o.Reserve
	r.d.stage.Pool = o.Pool
	r.d.audit = new(value.JSONAudit)
	return r
}

// Release must follow the last call of Next if ReaderOptions.Pool is set.
func (r *Reader) Release() { r.d.stage.Clear() }

// Version is the version of the file, 0 before the first Next.
func (r *Reader) Version() int { return r.d.version.number }

// Offset is the number of bytes of the source used so far.
func (r *Reader) Offset() int64 { return r.source.Offset() }

// Unchecked reports, at the end, that no checksum has confirmed the file.
func (r *Reader) Unchecked() bool { return r.unchecked }

// EmptySkipped is how many keys were left out because there was nothing in them.
func (r *Reader) EmptySkipped() int64 { return r.emptySkipped }

// Rest returns what was read from the source but lies behind the end of the file. It aliases
// the Reader's buffer.
func (r *Reader) Rest() []byte { return r.source.window[r.source.pos:r.source.end] }

// Next reads the next item into rec. After KindEnd, or after an error, it must not be called
// again. An error is a CorruptError, a refusal (UnsupportedError) or the source's own.
func (r *Reader) Next(rec *Record) error {
	if r.Version() == 0 {
		if err := r.head(); err != nil {
			return err
		}
	}
	d := r.d
	rec.Offset = d.Offset()
	rec.Attributes = Attributes{}
	rec.Key, rec.Text, rec.Value, rec.Altered = nil, nil, Value{}, ""
	for {
		d.stage.Clear()
		at := d.Offset()
		op, err := d.Byte()
		if err != nil {
			return err
		}
		switch op {
		case opExpireMillis:
			v, err := d.Uint64()
			if err != nil {
				return err
			}
			rec.ExpireAt = pastIfNotPositive(int64(v))
		case opExpireSecs:
			p, err := d.take(4)
			if err != nil {
				return err
			}
			secs := int32(uint32(p[0]) | uint32(p[1])<<8 | uint32(p[2])<<16 | uint32(p[3])<<24)
			rec.ExpireAt = pastIfNotPositive(int64(secs) * 1000)
		case opFreq:
			if rec.Freq, err = d.Byte(); err != nil {
				return err
			}
			rec.Usage = UsageFreq
		case opIdle:
			if rec.Idle, err = d.Len(); err != nil {
				return err
			}
			rec.Usage = UsageIdle
		case opSelectDB:
			n, err := d.Len()
			if err != nil {
				return err
			}
			if n >= uint64(r.o.Databases) {
				return &UnsupportedError{Offset: at, Reason: fmt.Sprintf("Data file was created with a Redis server configured to handle more than %d databases", r.o.Databases)}
			}
			r.db = int(n)
			rec.Offset = d.Offset()
		case opResizeDB:
			rec.Kind, rec.DB = KindSize, r.db
			return r.sizes(rec)
		case opSlotInfo:
			n, err := d.Len()
			if err != nil {
				return err
			}
			if n >= slotCount {
				return d.Corrupt(at, "slot %d does not exist", n)
			}
			rec.Kind, rec.DB, rec.Slot = KindSlotSize, r.db, uint16(n)
			return r.sizes(rec)
		case opAux:
			rec.Kind = KindAux
			return r.readAux(at, rec)
		case opFunction2:
			rec.Kind = KindFunction
			rec.Text, err = d.String()
			return err
		case opFunctionOld:
			return &UnsupportedError{Offset: at, Reason: "Pre-release function format not supported."}
		case opModuleAux:
			if found, err := r.readModuleAux(rec); found || err != nil {
				return err
			}
			rec.Offset = d.Offset()
		case opNoEvict:
			if d.version.valkey || d.version.number < noEvictSince {
				return d.version.refuseUnknown(op, at)
			}
			rec.Blessed = true
		case opHashTemplate:
			if d.version.valkey {
				return &UnsupportedError{Offset: at, Reason: "the inline commands of Valkey's forkless sync are not supported"}
			}
			if err := d.defineTemplate(at); err != nil {
				return err
			}
			rec.Offset = d.Offset()
		case opKeyMeta:
			if d.version.valkey { // those slots have some of their keys, and the rest comes to nobody who reads this
				return &UnsupportedError{Offset: at, Reason: "the file was saved during a Valkey slot migration: finish or cancel the migration, then save again"}
			}
			return &UnsupportedError{Offset: at, Reason: "key metadata from modules is not supported"}
		case opEOF:
			rec.Kind = KindEnd
			return r.end()
		default:
			rec.Kind, rec.DB = KindKey, r.db
			err = r.readEntry(op, at, rec)
			if refused, ok := errors.AsType[*UnsupportedError](err); ok && refused.module != "" && r.o.SkipModuleKeys {
				if err := r.skipModule(ModuleData{Module: refused.module, Key: rec.Key, IsKey: true}); err != nil {
					return err
				}
				rec.Attributes, rec.Offset = Attributes{}, d.Offset()
				continue
			}
			if !errors.Is(err, errEmpty) {
				return err
			}
			// Old versions of Redis could save keys with nothing in them; no key may be
			// empty, so it is left out, as Redis does.
			r.emptySkipped++
			if r.o.Skipped != nil {
				r.o.Skipped(rec.Key)
			}
			rec.Attributes = Attributes{}
			rec.Offset = d.Offset()
		}
	}
}

// readEntry reads a key and its value. An error in the value names the key.
func (r *Reader) readEntry(rdbType byte, at int64, rec *Record) error {
	if r.d.version.isDragonflyOpcode(rdbType) {
		return refuseDragonfly(rdbType, at)
	}
	_, known := r.d.version.typeOf(rdbType)
	if !known && r.d.version.newer() { // it may be an opcode, which no key follows
		return r.d.version.refuseUnknown(rdbType, at)
	}
	if err := r.readKey(rec); err != nil {
		if !known {
			return r.d.version.refuseUnknown(rdbType, at)
		}
		return err
	}
	if err := r.d.read(rdbType, at, &rec.Value); err != nil {
		return r.inKey(err, rec.Key)
	}
	if rec.Value.Type == value.JSON {
		rec.Altered = r.d.audit.Changes()
		*r.d.audit = value.JSONAudit{}
		if rec.Altered != "" && r.o.Altered != nil {
			r.o.Altered(rec)
		}
	}
	rec.Size = r.d.Offset() - rec.Offset
	return nil
}

// inKey adds the name of a key of the current database to err.
func (r *Reader) inKey(err error, key []byte) error {
	if r.o.HideKeys {
		return err
	}
	return fmt.Errorf("%w, in key %.200q of database %d", err, key, r.db)
}

// decompress makes the Reader decode what the envelope at its position contains.
func (r *Reader) decompress() (err error) {
	d := r.d
	r.source = &Decoder{src: d.src, srcErr: d.srcErr, window: d.window, end: d.end, noCRC: true}
	if r.inflate, err = newDecompressor(r.source); err != nil {
		return err
	}
	d.src, d.srcErr, d.window, d.end = r.inflate, nil, make([]byte, windowBytes), 0
	return nil
}

func (r *Reader) head() error {
	if p, _ := r.d.peek(headBytes); bytes.HasPrefix(p, []byte(compressedMagic)) { // take repeats an error
		if err := r.decompress(); err != nil {
			return err
		}
	}
	p, err := r.d.take(headBytes)
	if err != nil {
		return err
	}
	name, oldest := magic, 1
	if bytes.HasPrefix(p, []byte(valkeyMagic)) {
		name, oldest = valkeyMagic, valkeyVersion
	} else if !bytes.HasPrefix(p, []byte(magic)) {
		return r.d.Corrupt(0, "Wrong signature trying to load DB from file")
	}
	version := 0
	for _, c := range p[len(name):] {
		if c < '0' || c > '9' {
			return r.d.Corrupt(int64(len(name)), "the version %q is not a number", p[len(name):])
		}
		version = version*10 + int(c-'0')
	}
	if version < oldest {
		return &UnsupportedError{Offset: int64(len(name)), Reason: fmt.Sprintf("Can't handle RDB format version %d", version)}
	}
	v := fileVersion{version, name == valkeyMagic}
	if err := v.admit(&r.o, int64(len(name))); err != nil {
		return err
	}
	r.d.version = v
	return nil
}

// readKey reads a string into memory of its own: what follows may move the window.
func (r *Reader) readKey(rec *Record) error {
	s, err := r.d.String()
	if err != nil {
		return err
	}
	r.keepKey(s, rec)
	return nil
}

func (r *Reader) keepKey(s []byte, rec *Record) {
	if cap(r.key) > scratchKeep {
		r.key = nil
	}
	r.key = append(r.key[:0], s...)
	rec.Key = r.key
}

func (r *Reader) sizes(rec *Record) (err error) {
	if rec.Keys, err = r.d.Len(); err != nil {
		return err
	}
	rec.Expiring, err = r.d.Len()
	return err
}

func (r *Reader) end() error {
	if err := r.checkCRC(); err != nil || r.inflate == nil {
		return err
	}
	r.unchecked = r.unchecked && !r.inflate.frame.hasChecksum()
	return r.inflate.finish(r.d)
}

func (r *Reader) checkCRC() error {
	if r.Version() < checksumSince {
		r.unchecked = true
		return nil
	}
	want := r.d.checksum()
	at := r.d.Offset()
	noCRC := r.d.noCRC
	r.d.noCRC = true
	got, err := r.d.Uint64()
	if err != nil {
		return err
	}
	if got == 0 || noCRC {
		r.unchecked = true
		return nil
	}
	if got != want {
		return r.d.Corrupt(at, "RDB CRC error: expected %x but got %x", want, got)
	}
	return nil
}

// pastIfNotPositive keeps an expiry that is not after 1970 what it is, long past, although 0
// means "never" in Attributes.
func pastIfNotPositive(ms int64) int64 { return max(ms, 1) }
