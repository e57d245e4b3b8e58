package config

import (
	"runtime/debug"
	"slices"
)

const (
	// nextRelease is the release that this source becomes when it is tagged.
	nextRelease = "0.12.0"
	modulePath  = "github.com/sextantdb/sextant"
)

// tag is the version tag of a release build. scripts/package.sh and the Dockerfile set it with the linker's -X flag, because Go can
// record a tag only if the git history is present.
var tag string

// Version is the Sextant release. It has the suffix -dev unless the program was built from that release's tag. Immutable.
var Version = func() string {
	build, _ := debug.ReadBuildInfo()
	return versionOf(tag, build)
}()

// versionOf returns the version for the linker's tag and Go's build information, which may be nil. Sextant is the main module of its own
// binary, and a dependency of a program that embeds it.
func versionOf(linkerTag string, build *debug.BuildInfo) string {
	const releaseTag = "v" + nextRelease
	isRelease := func(m *debug.Module) bool { return m.Path == modulePath && m.Version == releaseTag && m.Replace == nil }
	if linkerTag == releaseTag || build != nil && (isRelease(&build.Main) || slices.ContainsFunc(build.Deps, isRelease)) {
		return nextRelease
	}
	return nextRelease + "-dev"
}
