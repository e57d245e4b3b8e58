//go:build !linux

package agent

import "os"

// reserve does nothing: only Linux preallocates space for the state file.
func reserve(*os.File, int64) {}
