#include "textflag.h"

// func popcount(b []byte) int
TEXT ·popcount(SB), NOSPLIT, $0-32
	MOVQ b_base+0(FP), SI
	MOVQ b_len+8(FP), CX
	XORQ AX, AX

loop:
	POPCNTQ 0(SI), R8
	POPCNTQ 8(SI), R9
	POPCNTQ 16(SI), R10
	POPCNTQ 24(SI), R11
	ADDQ    R8, AX
	ADDQ    R9, AX
	ADDQ    R10, AX
	ADDQ    R11, AX
	ADDQ    $32, SI
	SUBQ    $32, CX
	JNZ     loop

	MOVQ AX, ret+24(FP)
	RET
