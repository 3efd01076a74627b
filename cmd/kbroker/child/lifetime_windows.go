package child

import (
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// tieToParent makes Windows terminate the command and its descendants if this process is killed. It puts this process
// into a job, which they inherit. After release, processes such as Gradle's daemon survive, as they do elsewhere. If
// jobs aren't available, the command runs without one.
func tieToParent() (attributes *syscall.SysProcAttr, release func()) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return nil, func() {}
	}
	setJobLimits(job, windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE)
	_ = windows.AssignProcessToJobObject(job, windows.CurrentProcess())
	return nil, func() { setJobLimits(job, 0) }
}

func setJobLimits(job windows.Handle, flags uint32) {
	info := new(windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION)
	info.BasicLimitInformation.LimitFlags = flags | windows.JOB_OBJECT_LIMIT_BREAKAWAY_OK
	var pinner runtime.Pinner // the call takes the address as an integer
	pinner.Pin(info)
	defer pinner.Unpin()
	_, _ = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(info)), uint32(unsafe.Sizeof(*info)))
}
