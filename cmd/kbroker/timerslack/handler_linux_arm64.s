#include "go_asm.h"
#include "textflag.h"

// The second argument points to the signalInfo. The kernel restores all registers when a signal handler returns.
TEXT handler<>(SB), NOSPLIT|NOFRAME, $0
	MOVD $const_sysPrctl, R8
	MOVD $const_setTimerSlack, R0
	MOVD signalInfo_value(R1), R1
	SVC
	RET

// func handlerAddress() uintptr
TEXT ·handlerAddress(SB), NOSPLIT, $0-8
	MOVD $handler<>(SB), R0
	MOVD R0, ret+0(FP)
	RET
