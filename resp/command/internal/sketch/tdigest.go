package sketch

import (
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

func tDigestCommands() []command.Command {
	const perQuery, doubles = "O(c + n log c) for n arguments and compression c", "[double...]"
	g := group{command.TDigest, command.CatTDigest}
	return []command.Command{
		g.entry("TDIGEST.ADD", -3, grow, "key value:double...", "OK", tDigestAdd, "O(log c) per value on average, for compression c", "Adds observations to a t-digest."),
		g.entry("TDIGEST.BYRANK", -3, read|fast, "key rank:int...", doubles, ascending.byRank, perQuery, "Estimates the values at ranks, counted from the lowest."),
		g.entry("TDIGEST.BYREVRANK", -3, read|fast, "key rank:int...", doubles, descending.byRank, perQuery, "Estimates the values at ranks, counted from the highest."),
		g.entry("TDIGEST.CDF", -3, read|fast, "key value:double...", doubles, tDigestCDF, perQuery, "Estimates the fractions of observations below values."),
		g.entry("TDIGEST.CREATE", -2, grow|fast, "key [COMPRESSION compression:int]", "OK", tDigestCreate, "O(1)", "Creates a t-digest."),
		g.entry("TDIGEST.INFO", 2, read|fast, "key", "{simple: int}", tDigestInfo, "O(1)", "Describes a t-digest."),
		internal(g.entry("TDIGEST.LOADCHUNK", 4, grow, chunkArgs, "OK", loadChunk[value.TDigestSketch], perChunk, "Restores a part of a t-digest.")),
		g.entry("TDIGEST.MAX", 2, read|fast, "key", "double", descending.first, "O(1)", "Returns the highest observation."),
		withSources(g.entry("TDIGEST.MERGE", -4, grow, "destination:key numkeys:int source:key... [COMPRESSION compression:int] [OVERRIDE]", "OK", tDigestMerge,
			"O(n log n) for n centroids in all sources", "Merges t-digests into one, which is created if needed.")),
		g.entry("TDIGEST.MIN", 2, read|fast, "key", "double", ascending.first, "O(1)", "Returns the lowest observation."),
		g.entry("TDIGEST.QUANTILE", -3, read|fast, "key quantile:double...", doubles, tDigestQuantile, perQuery, "Estimates the values at quantiles."),
		g.entry("TDIGEST.RANK", -3, read|fast, "key value:double...", "[int...]", ascending.rank, perQuery, "Estimates the ranks of values, counted from the lowest."),
		g.entry("TDIGEST.RESET", 2, grow|fast, "key", "OK", tDigestReset, "O(1)", "Removes all observations from a t-digest."),
		g.entry("TDIGEST.REVRANK", -3, read|fast, "key value:double...", "[int...]", descending.rank, perQuery, "Estimates the ranks of values, counted from the highest."),
		g.entry("TDIGEST.TRIMMED_MEAN", 4, read, "key low_cut_quantile:double high_cut_quantile:double", "double", tDigestTrimmedMean,
			"O(c) for compression c", "Estimates the mean of the observations between two quantiles."),
	}
}

const (
	defaultCompression = 100
	stepsPerCentroid   = 128 // of a merge

	errTDigest         resp.Error = "ERR T-Digest: "
	errTDigestMissing             = errTDigest + "key does not exist"
	errTDigestKeyword             = errTDigest + "wrong keyword"
	errTDigestOverflow            = errTDigest + "overflow detected"
)

func parseCompression(c *command.Ctx, i int) (uint64, bool) {
	n, ok := bounds{1, math.MaxInt64, errTDigest + "error parsing compression parameter", errTDigest + "compression parameter needs to be a positive integer"}.parse(c, i)
	if n > value.TDigestMaxCompression {
		c.Fail(resp.Errorf("%scompression parameter may not exceed %d", errTDigest, value.TDigestMaxCompression))
		return 0, false
	}
	return n, ok
}

// parseDoubles parses the arguments after the key. what names them in an error.
func parseDoubles(c *command.Ctx, what resp.Error) ([]float64, bool) {
	values := make([]float64, len(c.Argv)-2)
	for i, arg := range c.Argv[2:] {
		var ok bool
		values[i], ok = value.ParseScore(arg)
		if !ok {
			c.Fail(errTDigest + "error parsing " + what)
			return nil, false
		}
	}
	return values, true
}

func tDigestCreate(c *command.Ctx) {
	compression, ok := uint64(defaultCompression), true
	switch {
	case len(c.Argv) != 2 && len(c.Argv) != 4:
		wrongArity(c)
		return
	case !vacant[*value.TDigestSketch](c, errTDigest+"key already exists"):
		return
	case len(c.Argv) == 4 && !command.Is(c.Argv[2], "COMPRESSION"):
		c.Fail(errTDigestKeyword)
		return
	case len(c.Argv) == 4:
		compression, ok = parseCompression(c, 3)
	}
	if ok {
		t := new(value.TDigestSketch)
		t.Init(compression)
		create(c, t, nil, "")
	}
}

func tDigestReset(c *command.Ctx) {
	if t, ok := openTarget[*value.TDigestSketch](c, errTDigestMissing); ok {
		t.edit(c).Reset()
		t.commit(c)
		c.Out.OK()
	}
}

func tDigestAdd(c *command.Ctx) {
	t, ok := openTarget[*value.TDigestSketch](c, errTDigestMissing)
	if !ok {
		return
	}
	observations := make([]value.Centroid, 0, 16)
	for _, arg := range c.Argv[2:] {
		switch x, ok := value.ParseScore(arg); {
		case !ok:
			c.Fail(errTDigest + "error parsing val parameter")
			return
		case math.IsInf(x, 0):
			c.Fail(errTDigest + "val parameter needs to be a finite number")
			return
		default:
			observations = append(observations, value.Centroid{Mean: x, Weight: 1})
		}
	}
	if t.edit(c).Add(observations) != nil {
		c.Fail(errTDigestOverflow)
		return
	}
	t.commit(c)
	c.Out.OK()
}

// parseMergeOptions parses the arguments from an index on. compression is 0 if it is not given.
func parseMergeOptions(c *command.Ctx, from int) (compression uint64, override, ok bool) {
	override = option(c, from, "OVERRIDE") >= 0
	switch i := option(c, from, "COMPRESSION"); {
	case i == len(c.Argv)-1:
		wrongArity(c)
	case i >= 0:
		compression, ok = parseCompression(c, i+1)
	case from < len(c.Argv) && !override:
		c.Fail(errTDigestKeyword)
	default:
		ok = true
	}
	return compression, override, ok
}

func tDigestMerge(c *command.Ctx) {
	t, ok := openTarget[*value.TDigestSketch](c, "")
	if !ok {
		return
	}
	n, ok := bounds{1, math.MaxInt64, errTDigest + "error parsing numkeys", errTDigest + "numkeys needs to be a positive integer"}.parse(c, 2)
	if !ok {
		return
	}
	if n > uint64(len(c.Argv)-3) {
		wrongArity(c)
		return
	}
	compression, override, ok := parseMergeOptions(c, 3+int(n))
	if !ok {
		return
	}
	var sources []*value.TDigestSketch
	var highest uint64
	budget := newMergeBudget(c)
	if !t.created && !override {
		sources = append(sources, t.sketch)
		if compression == 0 {
			compression = t.sketch.State().Compression
		}
	}
	for _, key := range c.Argv[3 : 3+n] {
		s, ok := source[*value.TDigestSketch](c, key, errTDigestMissing)
		if !ok || !budget.admit(c, key, stepsPerCentroid*s.State().Centroids) {
			return
		}
		sources, highest = append(sources, s), max(highest, s.State().Compression)
	}
	if compression == 0 {
		compression = highest
	}
	merged := new(value.TDigestSketch)
	merged.Init(compression)
	for _, s := range sources {
		if merged.Merge(&s.TDigest) != nil {
			c.Fail(errTDigestOverflow)
			return
		}
	}
	if !c.Txn.SetObject(c.Argv[1], merged, store.NoExpire) { // Redis also drops the expiry time
		c.Created(c.Argv[1])
	}
	c.Notify(command.EventModule, c.Cmd.LowerName(), c.Argv[1])
	c.Out.OK()
}

// answer replies with the result of a question for each argument.
func answer(c *command.Ctx, t *value.TDigestSketch, args []float64, question func(*value.Distribution, float64) float64) {
	d := t.Distribution()
	defer d.Release()
	c.Out.Array(len(args))
	for _, x := range args {
		c.Out.Double(question(d, x))
	}
}

// query returns the digest and the numeric arguments of a read command.
func query(c *command.Ctx, what resp.Error) (t *value.TDigestSketch, args []float64, ok bool) {
	t, ok = source[*value.TDigestSketch](c, c.Argv[1], errTDigestMissing)
	if ok {
		args, ok = parseDoubles(c, what)
	}
	return t, args, ok
}

func tDigestCDF(c *command.Ctx) {
	if t, args, ok := query(c, "cdf"); ok {
		answer(c, t, args, (*value.Distribution).CDF)
	}
}

func tDigestQuantile(c *command.Ctx) {
	t, args, ok := query(c, "quantile")
	if !ok {
		return
	}
	for _, q := range args {
		if q < 0 || q > 1 {
			c.Fail(errTDigest + "quantile should be in [0,1]")
			return
		}
	}
	t.Quantiles(args)
	c.Out.Array(len(args))
	for _, x := range args {
		c.Out.Double(x)
	}
}

func tDigestTrimmedMean(c *command.Ctx) {
	t, ok := source[*value.TDigestSketch](c, c.Argv[1], errTDigestMissing)
	if !ok {
		return
	}
	low, lowOK := value.ParseScore(c.Argv[2])
	high, highOK := value.ParseScore(c.Argv[3])
	switch {
	case !lowOK:
		c.Fail(errTDigest + "error parsing low_cut_percentile")
	case !highOK:
		c.Fail(errTDigest + "error parsing high_cut_percentile")
	case min(low, high) < 0 || max(low, high) > 1:
		c.Fail(errTDigest + "low_cut_percentile and high_cut_percentile should be in [0,1]")
	case low >= high:
		c.Fail(errTDigest + "low_cut_percentile should be lower than high_cut_percentile")
	default:
		d := t.Distribution()
		defer d.Release()
		c.Out.Double(d.TrimmedMean(low, high))
	}
}

// direction is the order in which ranks are counted.
type direction int

const (
	ascending  direction = 1
	descending direction = -1
)

// extreme returns the observation of rank 0.
func (dir direction) extreme(t *value.TDigestSketch) float64 {
	switch s := t.State(); {
	case s.Weight == 0:
		return math.NaN()
	case dir == ascending:
		return s.Min
	default:
		return s.Max
	}
}

func (dir direction) first(c *command.Ctx) {
	if t, ok := source[*value.TDigestSketch](c, c.Argv[1], errTDigestMissing); ok {
		c.Out.Double(dir.extreme(t))
	}
}

func (dir direction) rank(c *command.Ctx) {
	const emptyDigest, beforeFirst = -2, -1
	t, args, ok := query(c, "value")
	if !ok {
		return
	}
	s, d := t.State(), t.Distribution()
	defer d.Release()
	c.Out.Array(len(args))
	for _, x := range args {
		switch outside := x < s.Min || x > s.Max; {
		case s.Weight == 0:
			c.Out.Int(emptyDigest)
		case outside && (x < s.Min) == (dir == ascending):
			c.Out.Int(beforeFirst)
		case outside:
			c.Out.Int(int64(s.Weight))
		case dir == ascending:
			c.Out.Int(int64(math.Ceil(float64(d.CDF(x)*s.Weight) - 0.5))) // a half rounds down
		default:
			c.Out.Int(int64(s.Weight - math.Round(d.CDF(x)*s.Weight)))
		}
	}
}

func (dir direction) byRank(c *command.Ctx) {
	t, ok := source[*value.TDigestSketch](c, c.Argv[1], errTDigestMissing)
	if !ok {
		return
	}
	ranks := make([]float64, len(c.Argv)-2)
	for i := range ranks {
		n, ok := bounds{0, math.MaxInt64, errTDigest + "error parsing rank", errTDigest + "rank needs to be non negative"}.parse(c, 2+i)
		if !ok {
			return
		}
		ranks[i] = float64(n)
	}
	total := t.State().Weight
	answer(c, t, ranks, func(d *value.Distribution, rank float64) float64 {
		switch {
		case total == 0 || rank == 0:
			return dir.extreme(t)
		case rank >= total:
			return math.Inf(int(dir))
		case dir == descending:
			rank = total - rank - 1
		}
		return d.Quantile(rank / total)
	})
}

func tDigestInfo(c *command.Ctx) {
	if t, ok := source[*value.TDigestSketch](c, c.Argv[1], errTDigestMissing); ok {
		s := t.State()
		c.Out.Map(9)
		field(c, "Compression", s.Compression)
		field(c, "Capacity", uint64(s.Capacity()))
		field(c, "Merged nodes", uint64(s.Centroids-s.Unmerged))
		field(c, "Unmerged nodes", uint64(s.Unmerged))
		field(c, "Merged weight", uint64(s.Weight-s.UnmergedWeight))
		field(c, "Unmerged weight", uint64(s.UnmergedWeight))
		field(c, "Observations", uint64(s.Weight))
		field(c, "Total compressions", s.Compressions)
		field(c, "Memory usage", uint64(t.MemBytes()))
	}
}
