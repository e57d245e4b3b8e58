package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/admin"
)

func TestImportResultPrecedesABoundedKeyList(t *testing.T) {
	var out strings.Builder
	done := admin.Imported{Unverified: slices.Repeat([]string{"stale"}, maxUnverifiedLines+7)}
	printImported(&terminal{out: &out, err: &out}, done, false)
	require.Regexp(t, `(?s)^\[OK\].*7 more keys`, out.String())
	require.Equal(t, maxUnverifiedLines, strings.Count(out.String(), "stale"))
}
