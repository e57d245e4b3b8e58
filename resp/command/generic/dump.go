package generic

import (
	"errors"
	"runtime"
	"strconv"
	"sync"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

func (f family) dump(c *command.Ctx) {
	e, found := c.Read(c.Argv[1])
	if !found {
		c.Out.Null()
		return
	}
	v := e.Value()
	if size := v.UncompressedBytes(); size < quickBytes {
		answerDump(c, e, f.Compress())
	} else {
		compress := f.Compress()
		f.Busy(size, func() { answerDump(c, e, compress) })
	}
}

// quickBytes is the size below which a value is encoded or decoded without Options.Busy, whose closure is an allocation.
const quickBytes = 4 << 10

func answerDump(c *command.Ctx, e store.Entry, compress bool) {
	v := e.Value()
	// As in Redis, a client gets no compaction rules. A cross-shard transaction needs them for its copy.
	if s := value.SeriesOf(v.Object); s != nil && s.Linked() && (!c.Sess.Has(session.Internal) || c.InScript) {
		v.Object = v.Object.Clone()
		defer value.Release(v.Object)
		value.SeriesOf(v.Object).Unlink()
	}
	c.Scratch = rdb.Dumper{Compress: compress}.AppendDump(c.Scratch[:0], &v)
	c.Out.Bulk(c.Scratch)
}

var payloadParsers = sync.Pool{New: func() any { return new(rdb.PayloadParser) }}

// restoreOptions are the words behind RESTORE's payload; idle and freq are -1 when not said.
type restoreOptions struct {
	replace, absTTL bool
	// Sextant's nodes and tools copy the flag of BLESS with NO-EVICT or EVICT. Otherwise a replaced key keeps its own.
	setsBlessing, blessed bool
	idle, freq            int64
}

func parseRestore(c *command.Ctx) (o restoreOptions, ok bool) {
	o.idle, o.freq = -1, -1
	for i := 4; i < len(c.Argv); i++ {
		word, more := c.Argv[i], i+1 < len(c.Argv)
		switch {
		case command.Is(word, "REPLACE"):
			o.replace = true
		case command.Is(word, "ABSTTL"):
			o.absTTL = true
		case isBlessingOption(word):
			o.setsBlessing, o.blessed = true, command.Is(word, noEvict)
		case command.Is(word, "IDLETIME") && more && o.freq < 0:
			i++
			if o.idle, ok = c.Int(i); !ok {
				return o, false
			}
			if o.idle < 0 {
				c.Fail(resp.ErrInvalidIdleTime)
				return o, false
			}
		case command.Is(word, "FREQ") && more && o.idle < 0:
			i++
			if o.freq, ok = c.Int(i); !ok {
				return o, false
			}
			if o.freq < 0 || o.freq > 255 {
				c.Fail(resp.ErrInvalidFreq)
				return o, false
			}
		default:
			c.Fail(resp.ErrSyntax)
			return o, false
		}
	}
	return o, true
}

func (f family) limits() value.Limits {
	if f.Limits == nil {
		return value.DefaultLimits()
	}
	return *f.Limits()
}

func (f family) restoreAsking(c *command.Ctx) {
	if f.DiscardCopy != nil && !c.Obeys() && f.DiscardCopy(c, c.Argv[1]) {
		c.Out.OK()
		return
	}
	f.restore(c)
}

func (f family) restore(c *command.Ctx) {
	if size := int64(len(c.Argv[3])); size < quickBytes {
		f.restoreValue(c)
	} else {
		f.Busy(size, func() { f.restoreValue(c) })
	}
}

// prepareBytes is the size from which a payload is decoded without locks, while the event loop serves other clients.
const prepareBytes = 128 << 10

// decodedPayload is the result of reading the payload of RESTORE.
type decodedPayload struct {
	value     *rdb.Value
	err       error
	payload   []byte // to propagate
	rewritten bool   // payload is not the client's
}

// decode reads a payload for s. The caller must release the parser, and do so under the key's stripe if it stores the value.
func (f family) decode(parser *rdb.PayloadParser, s *store.Store, payload []byte, canceled func() bool) decodedPayload {
	o := rdb.ReaderOptions{
		Limits: f.limits(), SkipChecksum: f.SkipChecksum != nil && f.SkipChecksum(), Canceled: canceled,
		AcceptNewer: f.AcceptNewer != nil && f.AcceptNewer(), Warn: f.Warn,
	}
	if s.Compresses() { // the plain collection might not fit
		o.Pool = s.ObjectPool()
	}
	v, err := parser.Parse(payload, o)
	if err != nil {
		return decodedPayload{err: err}
	}
	valkey := f.ValkeyDialect != nil && v.TimedFields() && f.ValkeyDialect()
	rewritten := rdb.Later(payload) || valkey
	if rewritten { // a replica may be older than the payload's source
		if payload = rdb.Relabel(payload); payload == nil {
			payload = rdb.AppendPayload(nil, v, rdb.WriterOptions{Compress: f.Compress(), Valkey: valkey})
		}
	}
	return decodedPayload{value: v, payload: payload, rewritten: rewritten}
}

// preparedPayload is the command.Preparation of RESTORE.
type preparedPayload struct {
	family  family
	store   *store.Store
	parser  *rdb.PayloadParser
	cleanup runtime.Cleanup // releases parser if the request is refused or dropped before it runs again
	decodedPayload
}

func (p *preparedPayload) Prepare(argv [][]byte, canceled func() bool) {
	p.parser = new(rdb.PayloadParser)
	p.decodedPayload = p.family.decode(p.parser, p.store, argv[3], canceled)
	p.cleanup = runtime.AddCleanup(p, (*rdb.PayloadParser).Release, p.parser)
	if p.err != nil || canceled() {
		p.release()
	}
}

// release frees the value unless it has been stored.
func (p *preparedPayload) release() {
	p.cleanup.Stop()
	p.parser.Release()
}

func (f family) restoreValue(c *command.Ctx) {
	if isWriteBack(c) {
		f.writeBack(c)
		return
	}
	prepared, _ := c.Prepared().(*preparedPayload)
	if prepared != nil {
		defer prepared.release()
	}
	o, ok := parseRestore(c)
	if !ok {
		return
	}
	key := c.Argv[1]
	_, existed := c.Write(key)
	if existed && !o.replace {
		c.Fail(resp.ErrBusyKey)
		return
	}
	at, ok := c.Int(2)
	if !ok {
		return
	}
	if at < 0 {
		c.Fail(resp.ErrInvalidTTL)
		return
	}
	var d decodedPayload
	switch {
	case prepared != nil:
		d = prepared.decodedPayload
	case len(c.Argv[3]) >= prepareBytes && c.Prepare(&preparedPayload{family: f, store: c.Txn.Store()}):
		return
	default:
		parser := payloadParsers.Get().(*rdb.PayloadParser)
		defer func() {
			parser.Release()
			payloadParsers.Put(parser)
		}()
		d = f.decode(parser, c.Txn.Store(), c.Argv[3], nil)
	}
	v, err := d.value, d.err
	if f.Validated != nil && !errors.Is(err, rdb.ErrPayloadFooter) {
		f.Validated()
	}
	switch {
	case errors.Is(err, rdb.ErrPayloadFooter):
		c.Fail(resp.Errorf("ERR %v", err))
		return
	case err != nil:
		if f.Refused != nil {
			f.Refused(err)
		}
		c.Fail(resp.ErrBadDataFormat)
		return
	case (v.TimedMembers() || v.Type == value.Suggestions || o.blessed) && c.Host.FeatureLevel() < feature.Release012:
		c.Fail(command.ErrFeatureLevel)
		return
	}
	mortal := at != 0
	if mortal && !o.absTTL {
		at += c.Txn.Now()
	}
	if mortal && c.ExpiresAtOnce(at) {
		if existed {
			c.Txn.Delete(key)
			c.Notify(command.EventGeneric, "del", key)
			propagateDeletion(c, key, f.LazyServerDel())
		}
		c.Out.OK()
		return
	}
	if !mortal {
		at = store.NoExpire
	}
	c.Txn.SetValue(key, (*value.Value)(v), at)
	if o.idle >= 0 {
		c.Txn.SetIdle(key, o.idle)
	}
	if o.freq >= 0 {
		c.Txn.SetFreq(key, uint8(o.freq))
	}
	c.Created(key)
	c.Notify(command.EventGeneric, "restore", key)
	if existed {
		c.NotifyOverwritten(key)
	}
	if mortal && !o.absTTL || d.rewritten || o.setsBlessing {
		propagateRestore(c, at, d.payload, o.absTTL)
	}
	if o.setsBlessing {
		blessRestored(c, key, o.blessed)
	}
	c.Out.OK()
}

// propagateRestore sends the call with the time at which the key dies instead of the time it
// has to live, and the value in that form.
func propagateRestore(c *command.Ctx, at int64, payload []byte, absolute bool) {
	argv := make([][]byte, 0, len(c.Argv)+1)
	argv = append(argv, c.Argv[:4]...)
	for _, option := range c.Argv[4:] {
		if !isBlessingOption(option) {
			argv = append(argv, option)
		}
	}
	if at != store.NoExpire && !absolute {
		argv[2] = strconv.AppendInt(nil, at, 10)
		argv = append(argv, wordAbsTTL)
	}
	argv[3] = payload
	c.PropagateAs(argv...)
}
