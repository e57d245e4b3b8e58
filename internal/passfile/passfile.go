// Package passfile says which passwords the tools try for a password file. It performs no I/O.
package passfile

import "strings"

// Candidates returns the whole contents, which a node's requirepass-file means, and then the contents without the final line break
// that echo and editors add.
func Candidates(contents string) []string {
	line, cut := strings.CutSuffix(contents, "\n")
	if line = strings.TrimSuffix(line, "\r"); !cut || line == "" {
		return []string{contents}
	}
	return []string{contents, line}
}
