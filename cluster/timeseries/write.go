package timeseries

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

// The journal gets only commands that Redis knows, with the time and the settings that the primary used. A replica applies the rules
// itself.

// sampleWords are the key, the time and the value of a sample in TS.MADD.
const sampleWords = 3

// seriesIn returns the series of a key that was looked up, or the error for its absence.
func seriesIn(e store.Entry, found bool) (*series.Series, resp.Error) {
	switch {
	case !found:
		return nil, errNoKey
	case e.Type() != value.TimeSeries:
		return nil, errWrongType
	}
	return value.SeriesOf(e.Object()), ""
}

func decimal(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

// portable returns the word of a sample's value in a form that Redis accepts, and reports whether that is the word itself. Redis
// follows the grammar of JSON, and so refuses .5, 5., +5 and 007.
func portable(word []byte, f float64) (_ []byte, asTyped bool) {
	digits := bytes.TrimPrefix(word, []byte("-"))
	whole, fraction, hasPoint := bytes.Cut(digits, []byte("."))
	leadingZero := len(whole) > 1 && whole[0] == '0'
	if isDigits(whole) && !leadingZero && (!hasPoint || isDigits(fraction)) {
		return word, true
	} else if math.IsNaN(f) {
		return []byte("nan"), false
	}
	return strconv.AppendFloat(nil, f, 'g', -1, 64), false
}

func isDigits(word []byte) bool {
	return len(word) > 0 && !slices.ContainsFunc(word, func(b byte) bool { return b < '0' || b > '9' })
}

// newSeries parses the options for a new series.
func (o Options) newSeries(key []byte, words options) (value.Object, resp.Error) {
	labels, badLabels := words.labels()
	settings, badSettings := words.settings(o.defaults())
	s, object := value.NewSeries(string(key), settings)
	s.Labels = labels
	return object, cmp.Or(badLabels, badSettings)
}

// storeNew gives a new series its key.
func (o Options) storeNew(c *command.Ctx, key []byte, object value.Object) {
	c.Txn.SetObject(key, object, store.NoExpire)
	c.Created(key)
	if o.Replicated != nil && c.Sess.Any(session.Primary) {
		o.Replicated()
	}
	if c.Effects.Off {
		return
	}
	s := value.SeriesOf(object)
	argv := [][]byte{
		[]byte("TS.CREATE"), key, []byte("RETENTION"), decimal(s.Retention), []byte("ENCODING"), []byte(s.Encoding()),
		[]byte("CHUNK_SIZE"), decimal(s.ChunkBytes), []byte("DUPLICATE_POLICY"), []byte(s.Policy.String()),
		[]byte("IGNORE"), decimal(s.IgnoreTime), strconv.AppendFloat(nil, s.IgnoreValue, 'g', -1, 64), []byte("LABELS"),
	}
	for name, text := range s.Labels.All() {
		argv = append(argv, []byte(name), []byte(text))
	}
	c.PropagateAs(argv...)
}

func (o Options) create(c *command.Ctx) {
	key := c.Argv[1]
	object, err := o.newSeries(key, c.Argv[2:])
	if fail(c, err) {
		return
	}
	if _, found := c.Write(key); found {
		c.Fail(tsdb + "key already exists")
		return
	}
	o.storeNew(c, key, object)
	c.Notify(command.EventModule, "ts.create", key)
	c.Out.OK()
}

func (o Options) alter(c *command.Ctx) {
	key, words := c.Argv[1], options(c.Argv[2:])
	labels, badLabels := words.labels()
	_, badSettings := words.settings(o.defaults())
	e, found := c.Write(key)
	s, absent := seriesIn(e, found)
	if fail(c, cmp.Or(badLabels, badSettings, absent)) {
		return
	}
	c.Txn.EditEntry(e, key)
	settings, _ := words.settings(s.Settings)
	settings.Uncompressed = s.Uncompressed
	s.Settings = settings
	if words.has("LABELS") {
		c.Txn.SetLabels(e, labels)
	}
	c.Notify(command.EventModule, "ts.alter", key)
	c.Out.OK()
}

func isNow(time []byte) bool { return string(time) == "*" }

func parseSampleTime(c *command.Ctx, word []byte) (int64, resp.Error) {
	time, ok := value.ParseInt(word)
	switch {
	case isNow(word):
		return c.Txn.Now(), ""
	case !ok:
		return 0, errTimestamp
	case time < 0:
		return 0, errTimestamp + ", must be a nonnegative integer"
	}
	return time, ""
}

func parseSample(c *command.Ctx, time, number []byte) (x series.Sample, err resp.Error) {
	var ok bool
	x.Value, ok = parseValue(number)
	if !ok {
		return x, tsdb + "invalid value"
	}
	x.Time, err = parseSampleTime(c, time)
	return x, err
}

// addition is one sample for the series of a key that has been looked up.
type addition struct {
	key    []byte
	entry  store.Entry
	sample series.Sample
	policy series.Policy
}

// apply returns the time for the reply, and reports whether the series has changed.
func (o Options) apply(c *command.Ctx, a *addition) (time int64, stored bool, _ resp.Error) {
	s := value.SeriesOf(a.entry.Object())
	var rules series.Destinations
	if len(s.Rules) > 0 {
		l, err := o.ruleKeysOf(c, s)
		if err != "" {
			return 0, false, err
		}
		rules = l
		a.entry, _ = c.Txn.Lookup(a.key, store.NoTouch|store.NoStats) // a linked key may have expired
	}
	c.Txn.AmendEntry(a.entry, a.key)
	err := s.Add(a.sample, a.policy, rules)
	if errors.Is(err, series.ErrIgnored) {
		last, _ := s.Last()
		return last.Time, false, ""
	} else if err != nil {
		return 0, false, errorOf(err)
	}
	c.Txn.AmendedEntry(a.entry, a.key)
	return a.sample.Time, true, ""
}

// addSample stores the words of one sample in a series, and journals it as TS.ADD unless verbatim allows the call itself.
func (o Options) addSample(c *command.Ctx, a *addition, words [][]byte, verbatim bool) (time int64, _ resp.Error) {
	a.policy = cmp.Or(a.policy, value.SeriesOf(a.entry.Object()).Policy)
	if a.policy == series.NoPolicy {
		a.policy, verbatim = o.defaults().Policy, false
	}
	time, stored, err := o.apply(c, a)
	if stored && !c.Effects.Off {
		number, asTyped := portable(words[2], a.sample.Value)
		if !verbatim || !asTyped || isNow(words[1]) {
			c.PropagateAs([]byte("TS.ADD"), a.key, decimal(time), number, []byte("ON_DUPLICATE"), []byte(a.policy.String()))
		}
	}
	if stored {
		c.Notify(command.EventModule, "ts.add", a.key)
	}
	return time, err
}

// createFor creates the series for a first sample.
func (o Options) createFor(c *command.Ctx, a *addition, words options) resp.Error {
	object, err := o.newSeries(a.key, words)
	if err == "" {
		o.storeNew(c, a.key, object)
		a.entry, _ = c.Txn.Lookup(a.key, store.NoTouch|store.NoStats)
	}
	return err
}

func (o Options) add(c *command.Ctx) {
	a, words := addition{key: c.Argv[1]}, options(c.Argv[4:])
	var err resp.Error
	a.sample, err = parseSample(c, c.Argv[2], c.Argv[3])
	if fail(c, err) {
		return
	}
	var found bool
	a.entry, found = c.Write(a.key)
	switch {
	case !found:
		err = o.createFor(c, &a, words)
	case a.entry.Type() != value.TimeSeries:
		err = errNotSeries
	case len(words) > 0:
		a.policy, err = words.policy("ON_DUPLICATE", series.NoPolicy)
	}
	if fail(c, err) {
		return
	}
	time, err := o.addSample(c, &a, c.Argv[1:], found)
	if !fail(c, err) {
		c.Out.Int(time)
	}
}

// madd journals only the samples that it has stored, because a replica takes an error for a divergence.
func (o Options) madd(c *command.Ctx) {
	if len(c.Argv)%sampleWords != 1 {
		fail(c, errArity)
		return
	}
	c.Out.Array(len(c.Argv) / sampleWords)
	for words := range slices.Chunk(c.Argv[1:], sampleWords) {
		a := addition{key: words[0]}
		var time int64
		var err resp.Error
		a.sample, err = parseSample(c, words[1], words[2])
		var found bool
		a.entry, found = c.Write(a.key)
		if err == "" && (!found || a.entry.Type() != value.TimeSeries) {
			err = errNotSeries
		}
		if err == "" {
			time, err = o.addSample(c, &a, words, false)
		}
		if err == "" {
			c.Out.Int(time)
		} else {
			c.Out.Error(err)
		}
	}
}

// change returns the handler of TS.INCRBY or TS.DECRBY.
func (o Options) change(sign float64, event string) func(*command.Ctx) {
	return func(c *command.Ctx) {
		a, words := addition{key: c.Argv[1], policy: series.KeepLast}, options(c.Argv[3:])
		var found bool
		a.entry, found = c.Write(a.key)
		amount, isNumber := options(c.Argv).float(2)
		var err resp.Error
		a.sample.Time = c.Txn.Now()
		if given, has := words.after("TIMESTAMP"); has {
			a.sample.Time, err = parseSampleTime(c, given.word(0))
		}
		switch {
		case found && a.entry.Type() != value.TimeSeries:
			err = errWrongType
		case !isNumber:
			err = tsdb + "invalid increase/decrease value"
		case err == "" && !found:
			err = o.createFor(c, &a, words)
		}
		if fail(c, err) {
			return
		}
		last, _ := value.SeriesOf(a.entry.Object()).Last()
		a.sample.Value = last.Value + sign*amount
		if fail(c, refuseChange(c, &a.sample, last, words)) {
			return
		}
		time, stored, err := o.apply(c, &a)
		if fail(c, err) {
			return
		}
		if stored {
			number, _ := portable(c.Argv[2], amount)
			c.PropagateAs(c.Argv[0], a.key, number, []byte("TIMESTAMP"), decimal(time))
			c.Notify(command.EventGeneric, event, a.key)
		}
		c.Out.Int(time)
	}
}

// changeSkew is how far the server's time may lag behind the newest sample of a counter, whose time is then used instead. Each event
// loop reads the clock once for a round of requests.
const changeSkew = 60_000

func refuseChange(c *command.Ctx, x *series.Sample, last series.Sample, words options) resp.Error {
	given, has := words.after("TIMESTAMP")
	if (!has || isNow(given.word(0))) && (last.Time-x.Time <= changeSkew || c.Obeys()) {
		x.Time = max(x.Time, last.Time)
	}
	switch {
	case x.Time < last.Time:
		return "TSDB: timestamp must be equal to or higher than the maximum existing timestamp"
	case math.IsNaN(last.Value):
		return tsdb + "cannot increment/decrement NaN value"
	}
	return ""
}

func (o Options) del(c *command.Ctx) {
	key := c.Argv[1]
	from, to, badBounds := parseBounds(c.Argv[2], c.Argv[3])
	s, absent := seriesIn(c.Write(key))
	if fail(c, cmp.Or(badBounds, absent)) {
		return
	}
	l, err := o.ruleKeysOf(c, s)
	if fail(c, err) {
		return
	}
	// The rest of a bucket that the retention period has cut is not enough to compute it again.
	if slices.ContainsFunc(s.Rules, func(r series.Rule) bool { return r.Start(from) < s.Horizon() && l.destination(&r) != nil }) {
		c.Fail(tsdb + "When a series has compactions, deleting samples or compaction buckets beyond the series retention period is not possible")
		return
	}
	c.Txn.Edit(key)
	c.Out.Int(int64(s.Delete(from, to, l)))
	c.Notify(command.EventModule, "ts.del", key)
}

func loadChunk(c *command.Ctx) {
	key := c.Argv[1]
	e, found := c.Write(key)
	s, absent := seriesIn(e, found)
	if fail(c, absent) {
		return
	}
	c.Txn.AmendEntry(e, key)
	if !fail(c, errorOf(s.LoadPacked(c.Argv[2]))) {
		c.Txn.AmendedEntry(e, key)
		c.Out.OK()
	}
}
