#include "go_asm.h"
#include "textflag.h"

// The second argument points to the signalInfo. The kernel restores all registers when a signal handler returns.
TEXT handler<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ $const_sysPrctl, AX
	MOVQ $const_setTimerSlack, DI
	MOVQ signalInfo_value(SI), SI
	SYSCALL
	RET

// func handlerAddress() uintptr
TEXT ·handlerAddress(SB), NOSPLIT, $0-8
	LEAQ handler<>(SB), AX
	MOVQ AX, ret+0(FP)
	RET
