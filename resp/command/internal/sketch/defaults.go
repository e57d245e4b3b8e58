package sketch

import (
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp/command"
)

// Defaults are the parameters of a filter that its command does not give: the bf-* and cf-* directives.
type Defaults struct {
	BloomErrorRate                float64
	BloomCapacity, BloomExpansion int64

	CuckooCapacity, CuckooBucketSize, CuckooIterations, CuckooExpansion int64
	// CuckooMaxLayers is the number of layers at which a filter refuses further commands that add items.
	CuckooMaxLayers int64
}

// Builtin are the defaults of journaled commands, on every node and in every release. A command that has used others is journaled
// with explicit parameters. It must not be modified.
var Builtin = Defaults{
	BloomErrorRate: 0.01, BloomCapacity: 100, BloomExpansion: 2,
	CuckooCapacity: 1024, CuckooBucketSize: 2, CuckooIterations: 20, CuckooExpansion: 1, CuckooMaxLayers: 32,
}

// settings holds the arguments of Commands.
type settings struct {
	defaults func() *Defaults
	ignored  func()
}

// noteCreated reports a journaled command that creates a filter with a built-in default in place of a configured one.
func (s *settings) noteCreated(c *command.Ctx, cuckoo, reserved bool) {
	if s.defaults == nil || !c.Obeys() {
		return
	}
	omits := func(option string) bool {
		return !slices.ContainsFunc(c.Argv[2:], func(arg []byte) bool { return command.Is(arg, option) })
	}
	d, b := s.defaults(), &Builtin
	differs := d.BloomExpansion != b.BloomExpansion && omits("EXPANSION") && omits("NONSCALING") ||
		!reserved && (d.BloomCapacity != b.BloomCapacity && omits("CAPACITY") || d.BloomErrorRate != b.BloomErrorRate && omits("ERROR"))
	if cuckoo {
		differs = d.CuckooExpansion != b.CuckooExpansion && omits("EXPANSION") ||
			d.CuckooBucketSize != b.CuckooBucketSize && omits("BUCKETSIZE") ||
			d.CuckooIterations != b.CuckooIterations && omits("MAXITERATIONS") ||
			!reserved && d.CuckooCapacity != b.CuckooCapacity && omits("CAPACITY")
	}
	if differs {
		s.ignored()
	}
}

func (s *settings) of(c *command.Ctx) *Defaults {
	if s.defaults == nil || c.Propagated() {
		return &Builtin
	}
	return s.defaults()
}

func (d *Defaults) bloom() bloomOptions {
	return bloomOptions{capacity: uint64(d.BloomCapacity), expansion: uint64(d.BloomExpansion), errorRate: d.BloomErrorRate}
}

func (s *settings) bloom(c *command.Ctx) bloomOptions {
	o := s.of(c).bloom()
	o.configured = o != bloomDefaults
	return o
}

// propagate journals the creation of a filter with items.
func (o *bloomOptions) propagate(c *command.Ctx, items [][]byte) {
	argv := [][]byte{[]byte("BF.INSERT"), c.Argv[1], []byte("CAPACITY"), decimal(o.capacity),
		[]byte("ERROR"), strconv.AppendFloat(nil, o.errorRate, 'g', -1, 64), []byte("EXPANSION"), decimal(o.expansion)}
	if o.nonScaling {
		argv = append(argv, []byte("NONSCALING"))
	}
	c.PropagateAs(append(append(argv, []byte("ITEMS")), items...)...)
}

// cuckooOptions say how to create a cuckoo filter.
type cuckooOptions struct{ capacity, bucketSize, iterations, expansion uint64 }

func (d *Defaults) cuckoo() cuckooOptions {
	return cuckooOptions{uint64(max(d.CuckooCapacity, 2*d.CuckooBucketSize)), uint64(d.CuckooBucketSize), uint64(d.CuckooIterations), uint64(d.CuckooExpansion)}
}

// propagate journals the creation of an empty filter.
func (o cuckooOptions) propagate(c *command.Ctx) {
	c.PropagateAs([]byte("CF.RESERVE"), c.Argv[1], decimal(o.capacity), []byte("BUCKETSIZE"), decimal(o.bucketSize),
		[]byte("MAXITERATIONS"), decimal(o.iterations), []byte("EXPANSION"), decimal(o.expansion))
}

func decimal(n uint64) []byte { return strconv.AppendUint(nil, n, 10) }
