//go:build !portable

package vector

import (
	"slices"

	"golang.org/x/sys/cpu"
)

// What the processor supports. Only tests change these.
var (
	hasAVX2   = cpu.X86.HasAVX2
	hasAVX512 = cpu.X86.HasAVX512F && cpu.X86.HasAVX512VPOPCNTDQ && cpu.X86.HasAVX512BW && cpu.X86.HasAVX512VBMI
)

const (
	// blockBytes is the input of one iteration of a bitwise kernel.
	blockBytes = 128
	// maxBlocks bounds one call, because the runtime cannot preempt assembly.
	maxBlocks = 2048
)

// The functions of this file return how many bytes of their unpacked operands they have processed.

func combineFast(op Op, dst, a, b []byte) (done int) {
	a, b = a[:len(dst)], b[:len(dst)]
	for hasAVX2 && len(dst)-done >= blockBytes {
		n := min((len(dst)-done)/blockBytes, maxBlocks)
		switch to, x, y := &dst[done], &a[done], &b[done]; op {
		case And:
			andAVX2(to, x, y, n)
		case Or:
			orAVX2(to, x, y, n)
		case Xor:
			xorAVX2(to, x, y, n)
		case Not:
			notAVX2(to, x, y, n)
		default:
			andNotAVX2(to, x, y, n)
		}
		done += n * blockBytes
	}
	return done
}

func foldFast(op Op, dst []byte, operands [][]byte) (done int) {
	if len(operands) < 2 || slices.ContainsFunc(operands, func(b []byte) bool { return len(b) < len(dst) }) {
		panic("vector: the kernel would read beyond its operands")
	}
	for hasAVX2 && len(dst)-done >= blockBytes {
		n := min((len(dst)-done)/blockBytes, maxBlocks)
		switch to, from, count := &dst[0], &operands[0], len(operands); op {
		case And:
			foldAndAVX2(to, from, count, done, n)
		case Or:
			foldOrAVX2(to, from, count, done, n)
		case Xor:
			foldXorAVX2(to, from, count, done, n)
		default:
			foldOnceAVX2(to, from, count, done, n)
		}
		done += n * blockBytes
	}
	return done
}

func countFast(b []byte) (count, done int) {
	step := 4 * blockBytes // of countAVX2
	if hasAVX512 {
		step = blockBytes
	}
	for hasAVX2 && len(b)-done >= step {
		n := min(len(b)-done, maxBlocks*blockBytes) / step
		if hasAVX512 {
			count += countAVX512(&b[done], n)
		} else {
			count += countAVX2(&b[done], n)
		}
		done += n * step
	}
	return count, done
}

// packedBlocks is how many groups of 32 values a kernel may process. It touches 4 bytes beyond the 24 of a group.
func packedBlocks(packed, values []byte) int {
	if !hasAVX2 {
		return 0
	}
	return min((len(packed)-4)/24, len(values)/32)
}

func unpackMaxFast(dst, packed []byte) (done int) {
	if n := min((len(packed)-16)/48, len(dst)/64); hasAVX512 && n > 0 {
		unpackMaxAVX512(&dst[0], &packed[0], n)
		dst, packed, done = dst[n*64:], packed[n*48:], n*64
	}
	n := packedBlocks(packed, dst)
	if n > 0 {
		unpackMaxAVX2(&dst[0], &packed[0], n)
	}
	return done + n*32
}

func histogramFast(counts *[64]int, b []byte) (done int) {
	const maxTallied = 255 // iterations, after which the kernel's counters would overflow
	for hasAVX2 && len(b)-done >= 32 {
		n := min((len(b)-done)/32, maxTallied)
		for first, left := 0, 32*n; first < len(counts) && left > 0; first += 8 {
			var sums [8][4]uint64
			tallyAVX2(&sums, &b[done], byte(first), n)
			for i := range sums {
				count := int(sums[i][0] + sums[i][1] + sums[i][2] + sums[i][3])
				counts[first+i] += count
				left -= count
			}
		}
		done += 32 * n
	}
	return done
}

func packFast(packed, src []byte) (done int) {
	n := packedBlocks(packed, src)
	if n > 0 {
		packAVX2(&packed[0], &src[0], n)
	}
	return n * 32
}
