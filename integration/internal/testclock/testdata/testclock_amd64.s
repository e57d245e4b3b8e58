#include "textflag.h"

// shifted is clock_gettime(DI, SI) with the C calling convention. It adds the offset to CLOCK_REALTIME, which is 0.
TEXT shifted<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ  ·testClockReal(SB), AX
	TESTL DI, DI
	JZ    realtime
	JMP   AX

realtime:
	PUSHQ SI
	CALL  AX
	POPQ  SI
	MOVQ  ·testClockOffset(SB), CX
	MOVQ  (CX), CX
	ADDQ  CX, (SI)
	RET

TEXT ·testClockAddress(SB), NOSPLIT, $0-8
	LEAQ shifted<>(SB), AX
	MOVQ AX, ret+0(FP)
	RET
