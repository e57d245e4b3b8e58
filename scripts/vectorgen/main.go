// Command vectorgen writes the amd64 kernels of package vector. It is a module of its own, so that the server does not depend on avo.
package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// blockBytes is the input of one iteration of the bitwise kernels. It must equal the constant in package vector.
const blockBytes = 128

func main() {
	ConstraintExpr("!portable")
	bitwise("andAVX2", VPAND)
	bitwise("orAVX2", VPOR)
	bitwise("xorAVX2", VPXOR)
	bitwise("andNotAVX2", func(b, a, dst Op) { VPANDN(a, b, dst) })
	bitwise("notAVX2", func(b, a, dst Op) { VPCMPEQB(b, b, b); VPXOR(b, a, dst) })
	fold("foldAndAVX2", VPAND, false)
	fold("foldOrAVX2", VPOR, false)
	fold("foldXorAVX2", VPXOR, false)
	fold("foldOnceAVX2", VPXOR, true)
	countAVX2()
	countAVX512()
	unpackMax()
	unpackMaxAVX512()
	pack()
	tally()
	Generate()
}

// kernel declares a function whose parameters are the named byte pointers and a positive number of iterations.
func kernel(name, result string, pointers ...string) (loaded []reg.Register) {
	signature := "func("
	for _, p := range pointers {
		signature += p + " *byte, "
	}
	TEXT(name, NOSPLIT, signature+"n int)"+result)
	Pragma("noescape")
	for _, p := range pointers {
		loaded = append(loaded, Load(Param(p), GP64()))
	}
	return loaded
}

// loop runs body n times, and advances each pointer by its stride.
func loop(pointers []reg.Register, strides []uint32, body func()) {
	n := Load(Param("n"), GP64())
	Label("loop")
	body()
	for i, p := range pointers {
		ADDQ(U32(strides[i]), p)
	}
	DECQ(n)
	JNZ(LabelRef("loop"))
}

func finish() {
	VZEROUPPER()
	RET()
}

// constant loads 16 bytes into both halves of a register.
func constant(name string, b ...byte) reg.VecVirtual {
	y := YMM()
	VBROADCASTI128(ConstData(name, String(b)), y)
	return y
}

// splat loads a 32-bit word into every lane of a register.
func splat(word uint32) reg.VecVirtual {
	r, y := GP32(), YMM()
	MOVL(U32(word), r)
	VMOVD(r, y.AsX())
	VPBROADCASTD(y.AsX(), y)
	return y
}

// bitwise emits a kernel that combines two operands.
func bitwise(name string, op func(b, a, dst Op)) {
	p := kernel(name, "", "dst", "a", "b")
	loop(p, []uint32{blockBytes, blockBytes, blockBytes}, func() {
		for at := 0; at < blockBytes; at += 32 {
			a, b := YMM(), YMM()
			VMOVDQU(Mem{Base: p[1], Disp: at}, a)
			VMOVDQU(Mem{Base: p[2], Disp: at}, b)
			op(b, a, a)
			VMOVDQU(a, Mem{Base: p[0], Disp: at})
		}
	})
	finish()
}

// fold emits a kernel that combines count operands, at least two, in registers. It processes n blocks from offset at. With
// once, it clears the bits that several operands have.
func fold(name string, op func(b, a, dst Op), once bool) {
	TEXT(name, NOSPLIT, "func(dst *byte, operands *[]byte, count, at, n int)")
	Pragma("noescape")
	dst, operands, at := Load(Param("dst"), GP64()), Load(Param("operands"), GP64()), Load(Param("at"), GP64())
	const sliceBytes = 24
	end := Load(Param("count"), GP64())
	IMUL3Q(U32(sliceBytes), end, end)
	ADDQ(operands, end)
	loop([]reg.Register{at}, []uint32{blockBytes}, func() {
		next, base := GP64(), GP64()
		lane := func(base reg.Register, i int) Mem { return Mem{Base: base, Index: at, Scale: 1, Disp: 32 * i} }
		var result, several [blockBytes / 32]reg.VecVirtual
		MOVQ(Mem{Base: operands}, base)
		LEAQ(Mem{Base: operands, Disp: sliceBytes}, next)
		for i := range result {
			result[i], several[i] = YMM(), YMM()
			VMOVDQU(lane(base, i), result[i])
			if once {
				VPXOR(several[i], several[i], several[i])
			}
		}
		Label("operand")
		MOVQ(Mem{Base: next}, base)
		for i := range result {
			in, both := YMM(), YMM()
			VMOVDQU(lane(base, i), in)
			if once {
				VPAND(in, result[i], both)
				VPOR(both, several[i], several[i])
			}
			op(in, result[i], result[i])
		}
		ADDQ(U8(sliceBytes), next)
		CMPQ(next, end)
		JNE(LabelRef("operand"))
		for i := range result {
			if once {
				VPANDN(result[i], several[i], result[i])
			}
			VMOVDQU(result[i], lane(dst, i))
		}
	})
	finish()
}

// returnSum returns the sum of the four 64-bit lanes of y.
func returnSum(y reg.Register) {
	sum, x, r := y.(reg.Vec).AsX(), XMM(), GP64()
	VEXTRACTI128(U8(1), y, x)
	VPADDQ(x, sum, sum)
	VPSHUFD(U8(0x4e), sum, x)
	VPADDQ(x, sum, sum)
	VMOVQ(sum, r)
	Store(r, ReturnIndex(0))
	finish()
}

// countAVX2 processes 512 bytes per iteration. Carry-save adders reduce their sixteen vectors to one (Harley and Seal's method), and a
// table gives the bit count of each of its nibbles.
func countAVX2() {
	const levels = 4
	p := kernel("countAVX2", " int", "b")
	table, nibble := constant("nibbleBits", 0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4), splat(0x0f0f0f0f)
	cleared := func() reg.VecVirtual {
		y := YMM()
		VPXOR(y, y, y)
		return y
	}
	total, zero := cleared(), cleared()
	var digits [levels]reg.VecVirtual // a bit of digits[i] counts 2^i
	for i := range digits {
		digits[i] = cleared()
	}
	// carry adds 2^level vectors, from offset at, to the digits, and returns the bits that count 2^level.
	var carry func(level, at int) reg.VecVirtual
	carry = func(level, at int) reg.VecVirtual {
		if level == 0 {
			y := YMM()
			VMOVDQU(Mem{Base: p[0], Disp: at}, y)
			return y
		}
		a, b := carry(level-1, at), carry(level-1, at+32<<(level-1))
		digit, differ := digits[level-1], YMM()
		VPXOR(a, b, differ)
		VPAND(a, b, a)
		VPAND(differ, digit, b)
		VPXOR(differ, digit, digit)
		VPOR(a, b, a)
		return a
	}
	addCount := func(low reg.VecVirtual) {
		high := YMM()
		VPSRLW(U8(4), low, high)
		for _, half := range []reg.VecVirtual{low, high} {
			VPAND(nibble, half, half)
			VPSHUFB(half, table, half)
		}
		VPADDB(high, low, low)
		VPSADBW(zero, low, low)
		VPADDQ(low, total, total)
	}
	loop(p, []uint32{32 << levels}, func() { addCount(carry(levels, 0)) })
	for i := levels - 1; i >= 0; i-- {
		VPADDQ(total, total, total)
		addCount(digits[i])
	}
	returnSum(total)
}

func countAVX512() {
	p := kernel("countAVX512", " int", "b")
	// Fixed registers, because the VEX instructions of returnSum cannot address the upper sixteen.
	VPXORQ(reg.Z0, reg.Z0, reg.Z0)
	loop(p, []uint32{blockBytes}, func() {
		VPOPCNTQ(Mem{Base: p[0]}, reg.Z1)
		VPOPCNTQ(Mem{Base: p[0], Disp: 64}, reg.Z2)
		VPADDQ(reg.Z1, reg.Z2, reg.Z1)
		VPADDQ(reg.Z1, reg.Z0, reg.Z0)
	})
	VEXTRACTI64X4(U8(1), reg.Z0, reg.Y1)
	VPADDQ(reg.Y1, reg.Y0, reg.Y0)
	returnSum(reg.Y0)
}

const none = 0x80 // makes VPSHUFB write a zero

// unpackMax turns 24 bytes into 32 values per iteration. It reads 4 bytes beyond them.
func unpackMax() {
	p := kernel("unpackMaxAVX2", "", "dst", "packed")
	spread := constant("spreadTriples", 0, 1, 2, none, 3, 4, 5, none, 6, 7, 8, none, 9, 10, 11, none)
	masks := []reg.VecVirtual{splat(0x3f), splat(0x3f << 8), splat(0x3f << 16), splat(0x3f << 24)}
	loop(p, []uint32{32, 24}, func() {
		in, out := YMM(), YMM()
		VMOVDQU(Mem{Base: p[1]}, in.AsX())
		VINSERTI128(U8(1), Mem{Base: p[1], Disp: 12}, in, in)
		VPSHUFB(spread, in, in)
		VPAND(masks[0], in, out)
		for _, mask := range masks[1:] {
			field := YMM()
			VPSLLD(U8(2), in, in)
			VPAND(mask, in, field)
			VPOR(field, out, out)
		}
		VPMAXUB(Mem{Base: p[0]}, out, out)
		VMOVDQU(out, Mem{Base: p[0]})
	})
	finish()
}

// pack turns 32 values into 24 bytes per iteration. It overwrites 4 bytes beyond them.
func pack() {
	p := kernel("packAVX2", "", "packed", "src")
	gather := constant("gatherTriples", 0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, none, none, none, none)
	pairs, quads := splat(0x40014001), splat(0x10000001) // the multipliers 1 and 2^6, and 1 and 2^12
	loop(p, []uint32{24, 32}, func() {
		y := YMM()
		VMOVDQU(Mem{Base: p[1]}, y)
		VPMADDUBSW(pairs, y, y)
		VPMADDWD(quads, y, y)
		VPSHUFB(gather, y, y)
		VMOVDQU(y.AsX(), Mem{Base: p[0]})
		VEXTRACTI128(U8(1), y, Mem{Base: p[0], Disp: 12})
	})
	finish()
}

// unpackMaxAVX512 turns 48 bytes into 64 values per iteration. It reads 16 bytes beyond them.
func unpackMaxAVX512() {
	p := kernel("unpackMaxAVX512", "", "dst", "packed")
	var places, offsets []byte
	for i := range byte(64) {
		places, offsets = append(places, i/8*6+i%8), append(offsets, i%8*6)
	}
	// Fixed registers, because VZEROUPPER does not clear the upper sixteen.
	spread, shifts, mask, values := reg.Z0, reg.Z1, reg.Z2, reg.Z3
	VMOVDQU64(ConstData("spreadSixes", String(places)), spread)
	VMOVDQU64(ConstData("sixBitOffsets", String(offsets)), shifts)
	r := GP32()
	MOVL(U32(0x3f3f3f3f), r)
	VPBROADCASTD(r, mask)
	loop(p, []uint32{64, 48}, func() {
		VPERMB(Mem{Base: p[1]}, spread, values)
		VPMULTISHIFTQB(values, shifts, values)
		VPANDQ(mask, values, values)
		VPMAXUB(Mem{Base: p[0]}, values, values)
		VMOVDQU64(values, Mem{Base: p[0]})
	})
	finish()
}

// tally counts the bytes that equal each of eight consecutive values, 32 bytes per iteration. Each byte position has its own
// counter, so n must be below 256. It stores four partial sums per value.
func tally() {
	TEXT("tallyAVX2", NOSPLIT, "func(sums *[8][4]uint64, b *byte, first byte, n int)")
	Pragma("noescape")
	sums, b := Load(Param("sums"), GP64()), Load(Param("b"), GP64())
	first, one := YMM(), splat(0x01010101)
	r := GP32()
	Load(Param("first"), r)
	VMOVD(r, first.AsX())
	VPBROADCASTB(first.AsX(), first)
	var counts [8]reg.VecVirtual
	for i := range counts {
		counts[i] = YMM()
		VPXOR(counts[i], counts[i], counts[i])
	}
	// Sixteen registers do not hold eight values beside their counters, so the input is shifted between two groups of four.
	var values [4]reg.VecVirtual
	for i := range values {
		values[i] = first
		if i > 0 {
			values[i] = YMM()
			VPADDB(one, values[i-1], values[i])
		}
	}
	four := splat(0x04040404)
	loop([]reg.Register{b}, []uint32{32}, func() {
		in := YMM()
		VMOVDQU(Mem{Base: b}, in)
		for i, count := range counts {
			if i == len(values) {
				VPSUBB(four, in, in)
			}
			equal := YMM()
			VPCMPEQB(values[i%len(values)], in, equal)
			VPSUBB(equal, count, count)
		}
	})
	zero := YMM()
	VPXOR(zero, zero, zero)
	for i, count := range counts {
		VPSADBW(zero, count, count)
		VMOVDQU(count, Mem{Base: sums, Disp: 32 * i})
	}
	finish()
}
