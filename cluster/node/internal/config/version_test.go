package config

import (
	"fmt"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/bus"
)

func TestOnlyABuildOfTheReleaseTagOmitsDev(t *testing.T) {
	const releaseTag, dev = "v" + nextRelease, nextRelease + "-dev"
	binary := func(version string) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: modulePath, Version: version}}
	}
	embedded := func(version string, replace *debug.Module) *debug.BuildInfo {
		return &debug.BuildInfo{
			Main: debug.Module{Path: "example.com/app", Version: releaseTag},
			Deps: []*debug.Module{{Path: modulePath, Version: version, Replace: replace}},
		}
	}
	for _, c := range []struct {
		name, linkerTag string
		build           *debug.BuildInfo
		want            string
	}{
		{"no build information", "", nil, dev},
		{"no history", "", binary("(devel)"), dev},
		{"tag from the linker", releaseTag, binary("(devel)"), nextRelease},
		{"other tag from the linker", "v0.1.0", binary("(devel)"), dev},
		{"tagged commit", "", binary(releaseTag), nextRelease},
		{"tagged commit with local changes", "", binary(releaseTag + "+dirty"), dev},
		{"untagged commit", "", binary(releaseTag + "-0.20260102030405-0123456789ab"), dev},
		{"embedded release", "", embedded(releaseTag, nil), nextRelease},
		{"embedded commit in a program with the same tag", "", embedded("v0.0.0-20260102030405-0123456789ab", nil), dev},
		{"embedded and replaced", "", embedded(releaseTag, &debug.Module{Path: "../sextant"}), dev},
	} {
		assert.Equal(t, c.want, versionOf(c.linkerTag, c.build), c.name)
	}
}

func TestTheBusAnnouncesThisRelease(t *testing.T) {
	assert.True(t, strings.HasPrefix(nextRelease, fmt.Sprintf("%d.%d.", bus.Release/1000, bus.Release%1000)), "raise bus.Release")
}
