//go:build !portable

package rdb

//go:generate go -C ../../scripts/vectorgen run ./crc -out ../../store/rdb/crcfold_amd64.s -stubs ../../store/rdb/crcfold_amd64.go -pkg rdb

import (
	"encoding/binary"

	"golang.org/x/sys/cpu"
)

const (
	crcBlock = 64
	// crcMaxBlocks bounds one call, because the runtime cannot preempt assembly.
	crcMaxBlocks = 4096
)

// crcFactors advance the two halves of a 16-byte lane by one block. A carry-less product of reflected operands gains one factor x.
var crcFactors = [2]uint64{crcPower(8*crcBlock + 64 - 1), crcPower(8*crcBlock - 1)}

// crcPower returns x^n modulo the polynomial, reflected.
func crcPower(n int) uint64 {
	r := uint64(1) << 63
	for range n {
		r = r>>1 ^ reflected*(r&1)
	}
	return r
}

// crcFast folds the whole blocks of p into one block with the same CRC. It returns the CRC so far and the rest of p.
func crcFast(crc uint64, p []byte) (uint64, []byte) {
	if len(p) < 2*crcBlock || !cpu.X86.HasPCLMULQDQ {
		return crc, p
	}
	state := [crcBlock]byte(p)
	binary.LittleEndian.PutUint64(state[:], crc^binary.LittleEndian.Uint64(p))
	for p = p[crcBlock:]; len(p) >= crcBlock; {
		n := min(len(p)/crcBlock, crcMaxBlocks)
		crcFold(&state, &crcFactors, &p[0], n)
		p = p[n*crcBlock:]
	}
	return crcPortable(0, state[:]), p
}
