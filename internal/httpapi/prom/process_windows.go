package prom

import (
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// maxHandles is how many handles Windows allows a process.
const maxHandles = 16 << 20

// memoryCounters is Windows' PROCESS_MEMORY_COUNTERS_EX.
type memoryCounters struct {
	size, _       uint32 // the second field counts page faults
	_, workingSet uintptr
	_             [6]uintptr
	private       uintptr
}

func (s *process) read() {
	self := windows.CurrentProcess()
	var started, ended, kernel, user windows.Filetime
	if windows.GetProcessTimes(self, &started, &ended, &kernel, &user) == nil {
		s.startSeconds = float64(started.Nanoseconds() / int64(time.Second))
		s.cpuSeconds = hundredNanoseconds(kernel) + hundredNanoseconds(user)
	}
	memory := memoryCounters{}
	memory.size = uint32(unsafe.Sizeof(memory))
	call := windows.NewLazySystemDLL("psapi.dll").NewProc("GetProcessMemoryInfo")
	if ok, _, _ := call.Call(uintptr(self), uintptr(unsafe.Pointer(&memory)), uintptr(memory.size)); ok != 0 {
		s.resident, s.virtual = float64(memory.workingSet), float64(memory.private)
	}
	handles := uint32(0)
	call = windows.NewLazySystemDLL("kernel32.dll").NewProc("GetProcessHandleCount")
	if ok, _, _ := call.Call(uintptr(self), uintptr(unsafe.Pointer(&handles))); ok != 0 {
		s.openFiles, s.maxFiles = float64(handles), maxHandles
	}
}

// hundredNanoseconds converts a duration in Windows' unit to seconds.
func hundredNanoseconds(t windows.Filetime) float64 {
	return float64(uint64(t.HighDateTime)<<32|uint64(t.LowDateTime)) / 1e7
}
