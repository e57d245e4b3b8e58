package config

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/store/series"
)

const seriesModules = `(?i)^(lib)?(redis)?timeseries([-.]|$)`

// seriesArguments maps the arguments of the time series module to directives, or to "" if they have no effect.
var seriesArguments = map[string]string{
	"retention_policy": "ts-retention-policy", "duplicate_policy": "ts-duplicate-policy", "chunk_size_bytes": "ts-chunk-size-bytes",
	"encoding": "ts-encoding", "chunk_type": "ts-encoding", "compaction_policy": "ts-compaction-policy", "num_threads": "ts-num-threads",
	"ignore_max_time_diff": "ts-ignore-max-time-diff", "ignore_max_val_diff": "ts-ignore-max-val-diff",
	"libmr_protocol": "ts-libmr-protocol", "oss_global_password": "",
}

// seriesDirective describes a directive with one word, whose initial value is that of series.DefaultSettings.
func seriesDirective(name, accepts, doc string, get func(*series.Settings) string, set func(*series.Settings, string) bool) *directive {
	return &directive{
		name: name, flags: mutable, accepts: accepts, doc: doc,
		initial: func(v *Values) { set(&v.Series, get(new(series.DefaultSettings()))) },
		get:     func(v *Values) string { return get(&v.Series) },
		set: func(v *Values, words []string, _ setting) error {
			if !set(&v.Series, strings.ToLower(words[0])) {
				return fmt.Errorf("argument must be %s", accepts)
			}
			return nil
		},
	}
}

func seriesDirectives() []*directive {
	return []*directive{
		integer("ts-retention-policy", "", number, 0, math.MaxInt64, 0, mutable,
			func(v *Values) *int64 { return &v.Series.Retention },
			"Default retention period of a new time series, in milliseconds. With 0 it keeps all samples."),
		integer("ts-ignore-max-time-diff", "", number, 0, math.MaxInt64, 0, mutable,
			func(v *Values) *int64 { return &v.Series.IgnoreTime },
			"Default first argument of IGNORE for a new time series, in milliseconds."),
		seriesDirective("ts-ignore-max-val-diff", "a number of at least 0", "Default second argument of IGNORE for a new time series.",
			func(s *series.Settings) string { return strconv.FormatFloat(s.IgnoreValue, 'g', -1, 64) },
			func(s *series.Settings, word string) bool {
				var err error
				s.IgnoreValue, err = strconv.ParseFloat(word, 64)
				return err == nil && s.IgnoreValue >= 0
			}),
		seriesDirective("ts-chunk-size-bytes", fmt.Sprintf("a multiple of 8 from %d to %d", series.MinChunkBytes, series.MaxChunkBytes),
			"Default size to which a chunk of a new time series grows.",
			func(s *series.Settings) string { return strconv.FormatInt(s.ChunkBytes, 10) },
			func(s *series.Settings, word string) bool {
				s.ChunkBytes, _ = strconv.ParseInt(word, 10, 64)
				return series.ValidChunkBytes(s.ChunkBytes)
			}),
		seriesDirective("ts-duplicate-policy", "one of "+strings.Join(series.PolicyNames[1:], ", "),
			"Default of a new time series for a sample whose time it already has.",
			func(s *series.Settings) string { return s.Policy.String() },
			func(s *series.Settings, word string) bool {
				s.Policy = series.ParsePolicy([]byte(word))
				return s.Policy != series.NoPolicy
			}),
		seriesDirective("ts-encoding", "compressed or uncompressed", "Default encoding of a new time series.", (*series.Settings).Encoding,
			func(s *series.Settings, word string) bool {
				s.Uncompressed = word == "uncompressed"
				return slices.Contains([]string{"compressed", "uncompressed"}, word)
			}),
		integer("ts-num-threads", "", number, 1, 16, 3, fixed|unlisted|ignored,
			func(v *Values) *int64 { return &v.SeriesThreads },
			"Label queries need no threads of their own."),
		text("ts-libmr-protocol", "", "INTERNAL", fixed|unlisted|ignored, nil, func(v *Values) *string { return &v.seriesProtocol },
			"Label queries use the links between nodes."),
		flag("ts-topology-events", "", true, fixed|unlisted|ignored, func(v *Values) *bool { return &v.seriesTopologyEvents },
			"Label queries always use the current topology."),
		text("ts-compaction-policy", "", "", mutable, refuseCompactionPolicy, func(v *Values) *string { return &v.SeriesCompactionPolicy },
			"Must be empty. Redis creates rules and their destinations for each new time series from it."),
	}
}

// SeriesDefaults returns the directives that decide what a new time series gets, with their values.
func SeriesDefaults(c *Config) map[string]string {
	defaults := map[string]string{}
	for _, d := range seriesDirectives() {
		if d.flags&ignored == 0 {
			defaults[d.name] = c.Value(d.name)
		}
	}
	return defaults
}

func refuseCompactionPolicy(policy string) error {
	if policy != "" {
		return errors.New("compaction rules are not created automatically; use TS.CREATERULE")
	}
	return nil
}
