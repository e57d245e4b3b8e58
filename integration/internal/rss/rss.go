// Package rss compares a node's anonymous memory with the bound in the manual. It needs Linux.
//
// The pages of the executable are left out. How many of them are resident depends on how the file was written, not on the node.
package rss

import "github.com/sextantdb/sextant/integration/proc"

// Bound returns the anonymous memory that a node may use with a given maxmemory. Both are in bytes.
func Bound(maxMemory int) int { return maxMemory*115/100 + 20<<20 }

// Peak returns the highest anonymous memory of a running node, in bytes. Linux records only the peak of the whole resident set,
// so Peak subtracts the file pages, nearly all of which a node maps as it starts.
func Peak(n *proc.Node) int { return n.Memory("VmHWM") - n.Memory("RssFile") }
