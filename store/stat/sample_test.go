package stat

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSectionsShareASample(t *testing.T) {
	var r Registry
	var taken int64
	same := func(n int64) int64 { return n }
	sample := Sampled(r.Section("a", "A", Default), func() int64 { taken++; return taken })
	sample.Int("first", "", Gauge, same)
	sample.In(r.Section("b", "B", Default)).Int("second", "", Gauge, same)
	require.Equal(t, "# A\r\nfirst:1\r\n\r\n# B\r\nsecond:1\r\n", string(r.Info()))
	require.Equal(t, "# B\r\nsecond:2\r\n", string(r.Info("b")))
}
