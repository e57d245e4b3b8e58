package value

import (
	"math/bits"
	"slices"
)

// Match is one common stretch of LCS: inclusive positions in both strings, its length.
type Match struct{ AStart, AEnd, BStart, BEnd, Len int }

// LCS returns the longest common subsequence of a and b, which Redis picks among equals,
// and its matches from the last to the first (LCS … IDX). The caller refuses what LCSBytes says is too much.
func LCS(a, b []byte) (seq []byte, matches []Match) {
	seq = appendLCS([]byte{}, a, b, &matches)
	return seq, matches
}

// AppendLCS appends the subsequence that LCS returns to dst.
func AppendLCS(dst, a, b []byte) []byte { return appendLCS(dst, a, b, nil) }

// LCSBytes is the size of a full table of lengths for strings of these lengths, which Redis compares with proto-max-bulk-len.
// LCS needs about 1/32 of it for long strings.
func LCSBytes(a, b int) int64 { return 4 * int64(a+1) * int64(b+1) }

// appendLCS uses the bit-parallel form of the table of lengths. Row i has a bit for each byte of b, and bit j is 0 if the LCS of
// a[:i+1] is longer with b[:j+1] than with b[:j].
func appendLCS(dst, a, b []byte, matches *[]Match) []byte {
	if len(a) == 0 || len(b) == 0 {
		return dst
	}
	// Each distinct byte of a gets a mask of its positions in b. Mask 0 collects the other bytes.
	var maskOf [256]uint16
	distinct := 1
	for _, c := range a {
		if maskOf[c] == 0 {
			maskOf[c] = uint16(distinct)
			distinct++
		}
	}
	var small [128]uint64
	words, memory := (len(b)+63)/64, small[:]
	if n := (distinct + len(a)) * words; n > len(memory) {
		memory = make([]uint64, n)
	}
	masks, rows := memory[:distinct*words], memory[distinct*words:]
	for j, c := range b {
		masks[int(maskOf[c])*words+j>>6] |= 1 << (j & 63)
	}
	above := masks[:words] // mask 0 is free to serve as the row of the empty prefix
	for k := range above {
		above[k] = ^uint64(0)
	}
	for i, c := range a {
		row, mask := rows[i*words:][:len(above)], masks[int(maskOf[c])*words:][:len(above)]
		var sum, carry uint64
		for k, v := range above {
			sum, carry = bits.Add64(v, v&mask[k], carry)
			row[k] = sum | v&^mask[k]
		}
		above = row
	}
	length := 0
	for _, v := range above {
		length += bits.OnesCount64(^v)
	}

	dst = slices.Grow(dst, length)[:len(dst)+length]
	seq := dst[len(dst)-length:]
	open := false // the last match may still grow to the left
	for i, j := len(a)-1, len(b)-1; length > 0; {
		if a[i] != b[j] {
			// On equal lengths Redis drops b's byte; clients see the choice.
			if rows[i*words+j>>6]>>(j&63)&1 == 0 {
				i--
			} else {
				j--
			}
			open = false
			continue
		}
		length--
		seq[length] = a[i]
		switch {
		case matches == nil:
		case open:
			m := &(*matches)[len(*matches)-1]
			m.AStart, m.BStart, m.Len = i, j, m.Len+1
		default:
			*matches = append(*matches, Match{i, i, j, j, 1})
		}
		i, j, open = i-1, j-1, true
	}
	return dst
}
