package metrics

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/store/stat"
)

func scrape(t *testing.T, stats *stat.Registry, commands *observe.Commands) string {
	healthy := func() string { return "" }
	text, err := New(Process{Stats: stats, Commands: commands, NotLive: healthy, NotReady: healthy}).Text()
	require.NoError(t, err)
	return string(text)
}

func TestLabelsFromClientsCannotBreakAScrape(t *testing.T) {
	var stats stat.Registry
	section, commands := stats.Section("s", "S", stat.Default), observe.NewCommands(nil, 1)
	commands.RegisterErrorstats(section)
	labels := []string{"id:\xff", "id:\xfe", "a\"\\\n"}
	for _, code := range labels {
		commands.CountError(code, true)
	}
	section.Labelled("calls_total", "", stat.Count, "name", func(emit func(string, float64)) {
		for _, label := range labels {
			emit(label, 1)
		}
	})
	section.Labelled("lag", "", stat.Gauge, "replica", func(emit func(string, float64)) { emit("twin", 7); emit("twin", 3) })
	text := scrape(t, &stats, commands)
	require.Contains(t, text, `sextant_errors_total{code="other"} 3`)
	require.Contains(t, text, "sextant_calls_total{name=\"id:\uFFFD\"} 2\n")
	require.Contains(t, text, `sextant_calls_total{name="a\"\\\n"} 1`)
	require.Contains(t, text, `sextant_lag{replica="twin"} 7`)
}

func TestLatencyHistogram(t *testing.T) {
	commands := observe.NewCommands([]string{"get", "set"}, 2)
	for i, nanos := range []int64{500, 2e6, 2e6, 3e9} {
		commands.Shard(i%2).Took(0, nanos, false)
		commands.Shard(i%2).Ran(0, 1, nanos)
	}
	text := scrape(t, new(stat.Registry), commands)
	for bound, calls := range map[string]string{"1e-06": "1", "0.001": "1", "0.0025": "3", "1": "3", "+Inf": "4"} {
		require.Contains(t, text, `sextant_command_duration_seconds_bucket{command="get",le="`+bound+`"} `+calls+"\n")
	}
	require.Contains(t, text, `sextant_command_duration_seconds_sum{command="get"} 3.004`)
	require.NotContains(t, text, `command="set"`)

	commands.SetTracking(false)
	require.NotContains(t, scrape(t, new(stat.Registry), commands), "sextant_command_duration")
}
