package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/node"
)

// buildInfo is the output of sextant version.
type buildInfo struct {
	Version  string `json:"version"`
	Build    string `json:"build,omitempty"` // the module version that Go derives from the tag or commit
	Redis    string `json:"redis_version"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func versionCommand(t *terminal) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "version",
		Short: "Print the version and build information",
		Args:  cobra.NoArgs,
		Run: func(*cobra.Command, []string) {
			b := buildInfo{Version: node.Release(), Redis: node.ReportedVersion, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
			if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "(devel)" {
				b.Build = info.Main.Version
			}
			if asJSON {
				printJSON(t, b)
				return
			}
			fmt.Fprintf(t.out, "sextant %s (%s, %s, compatible with Redis %s)\n", b.Version, b.Platform, b.Go, b.Redis)
			if b.Build != "" {
				fmt.Fprintln(t.out, "build "+b.Build)
			}
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return c
}
