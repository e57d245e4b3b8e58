// Command crc writes the amd64 kernel of the CRC-64 in package rdb.
package main

import (
	. "github.com/mmcloughlin/avo/build"   //nolint:revive // avo's instructions are designed for a dot import
	. "github.com/mmcloughlin/avo/operand" //nolint:revive // the same
	"github.com/mmcloughlin/avo/reg"
)

func main() {
	ConstraintExpr("!portable")
	TEXT("crcFold", NOSPLIT, "func(state *[64]byte, factors *[2]uint64, p *byte, n int)")
	Pragma("noescape")
	state, p, n := Load(Param("state"), GP64()), Load(Param("p"), GP64()), Load(Param("n"), GP64())
	factors := XMM()
	MOVOU(Mem{Base: Load(Param("factors"), GP64())}, factors)
	var lanes [4]reg.VecVirtual
	for i := range lanes {
		lanes[i] = XMM()
		MOVOU(Mem{Base: state, Disp: 16 * i}, lanes[i])
	}
	Label("loop")
	for i, lane := range lanes {
		high, input := XMM(), XMM()
		MOVO(lane, high)
		PCLMULQDQ(U8(0x00), factors, lane)
		PCLMULQDQ(U8(0x11), factors, high)
		MOVOU(Mem{Base: p, Disp: 16 * i}, input)
		PXOR(input, high)
		PXOR(high, lane)
	}
	ADDQ(U8(64), p)
	DECQ(n)
	JNZ(LabelRef("loop"))
	for i, lane := range lanes {
		MOVOU(lane, Mem{Base: state, Disp: 16 * i})
	}
	RET()
	Generate()
}
