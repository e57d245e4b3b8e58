// Command dot writes the amd64 kernels of package hnsw.
package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// These must equal the constants in package hnsw.
const (
	laneBytes    = 32
	accumulators = 4
)

func main() {
	ConstraintExpr("!portable")
	dotFloat()
	dotInt8()
	prefetch()
	Generate()
}

// accumulate passes n bytes of a and b to step, one register at a time. Whole groups of registers use all accumulators, and the
// remainder uses the first. It returns the lower half of a register that holds the sum by add of all lanes, in its first lane.
func accumulate(step func(a, b Mem, sum reg.VecVirtual), add func(...Op)) reg.Register {
	a, b, n := Load(Param("a"), GP64()), Load(Param("b"), GP64()), Load(Param("n"), GP64())
	var sums [accumulators]reg.VecVirtual
	for i := range sums {
		sums[i] = YMM()
		VPXOR(sums[i], sums[i], sums[i])
	}
	loop := func(name string, sums []reg.VecVirtual) {
		stride := U32(len(sums) * laneBytes)
		Label(name)
		CMPQ(n, stride)
		JL(LabelRef(name + "Done"))
		for i, sum := range sums {
			step(Mem{Base: a, Disp: i * laneBytes}, Mem{Base: b, Disp: i * laneBytes}, sum)
		}
		ADDQ(stride, a)
		ADDQ(stride, b)
		SUBQ(stride, n)
		JMP(LabelRef(name))
		Label(name + "Done")
	}
	loop("groups", sums[:])
	loop("remainder", sums[:1])

	add(sums[1], sums[0], sums[0])
	add(sums[3], sums[2], sums[2])
	add(sums[2], sums[0], sums[0])
	total, other := sums[0].AsX(), XMM()
	VEXTRACTI128(U8(1), sums[0], other)
	add(other, total, total)
	for _, order := range []U8{0x4e, 0xb1} {
		VPSHUFD(order, total, other)
		add(other, total, total)
	}
	VZEROUPPER()
	return total
}

// dotFloat does not fuse the multiplication and the addition, so that it rounds as the portable code does.
func dotFloat() {
	TEXT("dotFloatAVX2", NOSPLIT, "func(a, b *byte, n int) float32")
	Pragma("noescape")
	Store(accumulate(func(a, b Mem, sum reg.VecVirtual) {
		y := YMM()
		VMOVUPS(a, y)
		VMULPS(b, y, y)
		VADDPS(y, sum, sum)
	}, VADDPS), ReturnIndex(0))
	RET()
}

// dotInt8 moves the signs of a to b, because VPMADDUBSW takes one unsigned operand. No value may be -128.
func dotInt8() {
	TEXT("dotInt8AVX2", NOSPLIT, "func(a, b *byte, n int) int32")
	Pragma("noescape")
	ones, result := YMM(), GP32()
	MOVL(U32(0x00010001), result)
	VMOVD(result, ones.AsX())
	VPBROADCASTD(ones.AsX(), ones)
	VMOVD(accumulate(func(a, b Mem, sum reg.VecVirtual) {
		x, y := YMM(), YMM()
		VMOVDQU(a, x)
		VMOVDQU(b, y)
		VPSIGNB(x, y, y)
		VPABSB(x, x)
		VPMADDUBSW(y, x, x)
		VPMADDWD(ones, x, x)
		VPADDD(x, sum, sum)
	}, VPADDD), result)
	Store(result, ReturnIndex(0))
	RET()
}

// prefetch requests the cache lines of n bytes.
func prefetch() {
	TEXT("prefetchLines", NOSPLIT, "func(p *byte, n int)")
	Pragma("noescape")
	p, end := Load(Param("p"), GP64()), Load(Param("n"), GP64())
	ADDQ(p, end)
	ANDQ(I8(-64), p)
	Label("loop")
	PREFETCHT0(Mem{Base: p})
	ADDQ(U8(64), p)
	CMPQ(p, end)
	JB(LabelRef("loop"))
	RET()
}
