#include "go_asm.h"
#include "textflag.h"

// The kernel restores all registers when a signal handler returns.
TEXT handler<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ $const_sysPrctl, AX
	MOVQ $const_setTimerSlack, DI
	MOVQ $const_slackNanos, SI
	SYSCALL
	RET

// func handlerAddress() uintptr
TEXT ·handlerAddress(SB), NOSPLIT, $0-8
	LEAQ handler<>(SB), AX
	MOVQ AX, ret+0(FP)
	RET
