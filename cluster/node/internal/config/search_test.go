package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSearchDirectivesApplyOrWarn(t *testing.T) {
	c := load(t, conf(t, "loadmodule /opt/redisearch.so TIMEOUT 700 NOGC", "search-default-dialect 2", "search-on-timeout return", `search-ext-load ""`))
	require.EqualValues(t, 2, c.Now().SearchDialect)
	require.EqualValues(t, 700, c.Now().SearchTimeout)
	require.Len(t, c.Warnings, 1)

	var ignoredNames []string
	WarnIgnored(c, func(name, _ string) { ignoredNames = append(ignoredNames, name) })
	require.Equal(t, []string{"search-on-timeout"}, ignoredNames)

	for option, name := range map[string]string{"default_dialect": "search-default-dialect", "MAXSEARCHRESULTS": "search-max-search-results", "none": ""} {
		require.Equal(t, name, c.SearchDirective(option))
	}
}
