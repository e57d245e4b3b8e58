package timeseries

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/slot"
)

var module = command.Module{Name: "timeseries", Version: 80800}

// Options is what the family needs of its server. The zero value suits a standalone server without configuration.
type Options struct {
	// Defaults returns the settings of a new series. Any event loop calls it.
	Defaults func() series.Settings
	// Replicated, if set, is called when the stream of a primary has created a series. The caller holds stripes.
	Replicated func()
	// Slot is set in a cluster, where both series of a rule need one slot.
	Slot func(key []byte) slot.Slot
}

func (o Options) defaults() series.Settings {
	if o.Defaults == nil {
		return series.DefaultSettings()
	}
	return o.Defaults()
}

const (
	grow   = command.Write | command.DenyOOM
	shrink = command.Write
	read   = command.ReadOnly
	fast   = command.Fast

	reads   = command.RO | command.ReadsValue
	updates = command.RW | command.ReadsValue | command.Update
	changes = command.RW | command.Update // the reply shows no value
	inserts = command.RW | command.Insert

	retentionArgs = " [RETENTION period:int]"
	encodingArgs  = " [ENCODING (encoding=COMPRESSED|UNCOMPRESSED)]"
	policyArgs    = " [CHUNK_SIZE size:int] [DUPLICATE_POLICY policy]"
	labelArgs     = " [IGNORE timediff:int valuediff:double] [LABELS (label value)...]"
	settingsArgs  = retentionArgs + encodingArgs + policyArgs + labelArgs
	selectArgs    = "from to [LATEST] [FILTER_BY_TS timestamp:int...] [FILTER_BY_VALUE min:double max:double]"
	bucketArgs    = " [COUNT count:int] [ALIGN align] [AGGREGATION aggregators duration:int] [BUCKETTIMESTAMP position] [EMPTY]"
	shownArgs     = " [WITHLABELS] [SELECTED_LABELS label...]"

	perRule   = "O(R) for R rules, plus a chunk and a bucket of each rule for a sample that is not the newest"
	perSample = "O(N) for N samples in the range"
)

func entry(name string, arity int, flags command.Flags, args, reply string, run func(*command.Ctx), complexity, summary string) command.Command {
	return command.Command{
		Name: name, Since: "8.0.0", Group: command.TimeSeries, Module: &module, ACL: command.CatTimeSeries, Arity: arity, Flags: flags,
		Args: args, Reply: reply, Run: run, Doc: command.Doc{Summary: summary, Complexity: complexity},
	}
}

// keyed gives a command one key, and says which of its calls use linked keys.
func keyed(access command.Access, linked func([][]byte) bool, c command.Command) command.Command {
	c.Keys, c.Linked = []command.KeySpec{command.At(1, access)}, linked
	return c
}

func always([][]byte) bool { return true }

func withLatest(argv [][]byte) bool { return options(argv[2:]).has("LATEST") }

func ruleCommand(c command.Command) command.Command {
	c.Keys, c.Linked, c.Dist.Split = []command.KeySpec{command.At(1, updates), command.At(2, updates)}, always, dist.Refuse
	return c
}

// Commands returns all commands but the label queries.
func Commands(o Options) []command.Command {
	madd := entry("TS.MADD", -4, grow, "(key timestamp value:double)...", "any", o.madd, "As TS.ADD for each sample",
		"Adds samples to existing time series.")
	madd.Keys, madd.Linked, madd.Dist.Split = []command.KeySpec{command.Span(1, -1, sampleWords, inserts)}, always, dist.ConcatByItem
	load := keyed(inserts, nil, entry("TS.LOADCHUNK", 3, grow, "key data", "OK", loadChunk, "O(N) for N samples of the chunk",
		"Appends an encoded chunk to a time series. Only in Sextant."))
	load.Doc.SysCmd = true
	refresh := entry("TIMESERIES.REFRESHCLUSTER", -1, read|command.NoScript, "", "OK", func(c *command.Ctx) { c.Out.OK() }, "O(1)",
		"Has no effect, because label queries always use the current topology.")
	refresh.Dist.Place = dist.Entry
	const changeArgs = "key amount:double [TIMESTAMP timestamp]" + settingsArgs
	return []command.Command{
		keyed(inserts, nil, entry("TS.CREATE", -2, grow|fast, "key"+settingsArgs, "OK", o.create, "O(1)", "Creates a time series.")),
		keyed(updates, nil, entry("TS.ALTER", -2, grow, "key"+retentionArgs+policyArgs+labelArgs, "OK", o.alter, "O(L) for L labels",
			"Changes the settings or the labels of a time series.")),
		keyed(inserts, always, entry("TS.ADD", -4, grow, "key timestamp value:double [ON_DUPLICATE override]"+settingsArgs, "int", o.add,
			perRule, "Adds a sample to a time series, which it creates if necessary.")),
		madd,
		keyed(changes, always, entry("TS.INCRBY", -3, grow, changeArgs, "int", o.change(1, "ts.incrby"), perRule,
			"Adds a sample whose value is the newest one plus an amount.")),
		keyed(changes, always, entry("TS.DECRBY", -3, grow, changeArgs, "int", o.change(-1, "ts.decrby"), perRule,
			"Adds a sample whose value is the newest one minus an amount.")),
		keyed(command.RW|command.Delete, always, entry("TS.DEL", 4, shrink, "key from to", "int", o.del, "O(C) for C chunks in the range",
			"Deletes the samples between two times.")),
		ruleCommand(entry("TS.CREATERULE", -6, shrink|fast, "source:key destination:key AGGREGATION aggregator duration:int [alignment:int]",
			"OK", o.createRule, "O(R) for R rules", "Makes a time series aggregate its new samples into another.")),
		ruleCommand(entry("TS.DELETERULE", 3, shrink|fast, "source:key destination:key", "OK", o.deleteRule, "O(R) for R rules",
			"Deletes a compaction rule.")),
		keyed(reads, withLatest, entry("TS.GET", -2, read|fast, "key [LATEST]", "any", o.get, "O(1)", "Returns the newest sample of a time series.")),
		keyed(reads, always, entry("TS.INFO", -2, read|fast, "key [DEBUG]", "any", o.info, "O(C) for C chunks",
			"Returns the size, settings, labels and rules of a time series.")),
		keyed(reads, withLatest, entry("TS.RANGE", -4, read, "key "+selectArgs+bucketArgs, "any", o.readRange(false), perSample,
			"Returns or aggregates the samples between two times.")),
		keyed(reads, withLatest, entry("TS.REVRANGE", -4, read, "key "+selectArgs+bucketArgs, "any", o.readRange(true), perSample,
			"Returns or aggregates the samples between two times, newest first.")),
		load,
		refresh,
	}
}

// QueryCommands returns the commands that select series by label. run must pass their calls to ParseQuery.
func QueryCommands(run func(*command.Ctx)) []command.Command {
	const (
		rangeArgs = selectArgs + shownArgs + bucketArgs + " [EXCLUDEEMPTY] FILTER [filter...] [GROUPBY label REDUCE reducer]"
		perSeries = "O(N) for N series with the rarest of the labels"
		perRow    = perSeries + ", plus their samples in the range"
	)
	return []command.Command{
		entry("TS.QUERYINDEX", -2, read, "filter...", "<bulk>", run, perSeries, "Returns the keys of the time series with some labels."),
		entry("TS.MGET", -3, read, "[LATEST]"+shownArgs+" FILTER filter...", "any", run, perSeries,
			"Returns the newest sample of each time series with some labels."),
		entry("TS.MRANGE", -4, read, rangeArgs, "any", run, perRow, "Returns or aggregates a range of each time series with some labels."),
		entry("TS.MREVRANGE", -4, read, rangeArgs, "any", run, perRow,
			"Returns or aggregates a range of each time series with some labels, newest first."),
	}
}
