package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp/command/admin"
)

// The file names of the modules whose commands are built in. A platform or version may follow, as in rejson.Linux-x86_64.2.8.so.
const (
	bloomModules = `(?i)^(lib)?(redis|re|valkey[-_]?)bloom([-.]|$)`
	otherModules = `(?i)^(lib)?((redis|re|valkey[-_]?)?json|vset|vector-?sets?|valkeylua)([-.]|$)`
)

// bloomArguments maps the arguments of RedisBloom to directives. The module also accepts the names of directives.
var bloomArguments = map[string]string{"error_rate": "bf-error-rate", "initial_size": "bf-initial-size", "cf_max_expansions": "cf-max-expansions"}

// loadModule accepts a loadmodule line for a module that is built in. It does not open the file.
func (c *Config) loadModule(v *Values, path string, args []string, in setting) error {
	file := filepath.Base(path)
	switch {
	case searchModules.MatchString(file):
		hasOthers, err := c.loadSearchModule(v, args, in)
		if hasOthers {
			c.Warnings = append(c.Warnings, fmt.Sprintf("WARNING: %s is built in, and its arguments have no effect, except DEFAULT_DIALECT and TIMEOUT", file))
		}
		return err
	case regexp.MustCompile(otherModules).MatchString(file):
		if len(args) > 0 {
			c.Warnings = append(c.Warnings, fmt.Sprintf("WARNING: %s is built in, and its arguments have no effect", file))
		}
		return nil
	case !regexp.MustCompile(bloomModules).MatchString(file) && !regexp.MustCompile(seriesModules).MatchString(file):
		return errors.New("Modules are not supported, except the built-in JSON, Bloom, search, time series and vector set modules")
	case len(args)%2 != 0:
		return errArgCount
	}
	for ; len(args) > 0; args = args[2:] {
		name := strings.ToLower(args[0])
		if directive, known := seriesArguments[name]; known && directive == "" {
			continue
		}
		name = cmp.Or(bloomArguments[name], seriesArguments[name], name)
		d := c.byName[name]
		if d == nil || !strings.HasPrefix(name, "bf-") && !strings.HasPrefix(name, "cf-") && !strings.HasPrefix(name, "ts-") {
			return fmt.Errorf("unknown module argument '%s'", args[0])
		}
		if err := d.set(v, args[1:2], in); err != nil {
			return fmt.Errorf("%s: %w", args[0], err)
		}
	}
	return nil
}

func filterDirectives() []*directive {
	const maxCapacity, maxExpansion, maxErrorRate = 1 << 30, 32768, 0.25
	builtin := admin.BuiltinFilterDefaults()
	return []*directive{
		{
			name: "bf-error-rate", flags: mutable, accepts: "above 0 and below 1",
			doc:     "Default false positive rate of a new Bloom filter. A rate above 0.25 becomes 0.25.",
			initial: func(v *Values) { v.Filters.BloomErrorRate = builtin.BloomErrorRate },
			get:     func(v *Values) string { return strconv.FormatFloat(v.Filters.BloomErrorRate, 'f', -1, 64) },
			set: func(v *Values, words []string, _ setting) error {
				rate, err := strconv.ParseFloat(words[0], 64)
				if err != nil || !(rate > 0 && rate < 1) {
					return errors.New("argument must be a number above 0 and below 1, such as 0.01")
				}
				v.Filters.BloomErrorRate = min(rate, maxErrorRate)
				return nil
			},
		},
		integer("bf-initial-size", "", number, 1, maxCapacity, builtin.BloomCapacity, mutable,
			func(v *Values) *int64 { return &v.Filters.BloomCapacity },
			"Default capacity of a new Bloom filter."),
		integer("bf-expansion-factor", "", number, 0, maxExpansion, builtin.BloomExpansion, mutable,
			func(v *Values) *int64 { return &v.Filters.BloomExpansion },
			"Default size ratio of successive layers of a new Bloom filter. With 0 the filter does not grow."),
		integer("cf-initial-size", "", number, 2, maxCapacity, builtin.CuckooCapacity, mutable,
			func(v *Values) *int64 { return &v.Filters.CuckooCapacity },
			"Default capacity of a new cuckoo filter. A filter has at least two buckets."),
		integer("cf-bucket-size", "", number, 1, math.MaxUint8, builtin.CuckooBucketSize, mutable,
			func(v *Values) *int64 { return &v.Filters.CuckooBucketSize },
			"Default number of items in a bucket of a new cuckoo filter."),
		integer("cf-max-iterations", "", number, 1, math.MaxUint16, builtin.CuckooIterations, mutable,
			func(v *Values) *int64 { return &v.Filters.CuckooIterations },
			"Default number of items that a new cuckoo filter may move before it adds a layer."),
		integer("cf-expansion-factor", "", number, 0, maxExpansion, builtin.CuckooExpansion, mutable,
			func(v *Values) *int64 { return &v.Filters.CuckooExpansion },
			"Default size ratio of successive layers of a new cuckoo filter. With 0 the filter does not grow."),
		integer("cf-max-expansions", "", number, 1, 65536, builtin.CuckooMaxLayers, mutable,
			func(v *Values) *int64 { return &v.Filters.CuckooMaxLayers },
			"Number of layers at which a cuckoo filter refuses commands that add items."),
	}
}
