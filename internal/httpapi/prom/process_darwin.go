package prom

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

func (s *process) read() {
	if self, err := unix.SysctlKinfoProc("kern.proc.pid", os.Getpid()); err == nil {
		s.startSeconds = float64(self.Proc.P_starttime.Sec)
	}
	var used unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &used) == nil {
		s.cpuSeconds = time.Duration(used.Utime.Nano() + used.Stime.Nano()).Seconds()
	}
	if open, err := os.Open("/dev/fd"); err == nil {
		if names, err := open.Readdirnames(0); err == nil {
			s.openFiles = float64(len(names) - 1) // excluding the directory's own descriptor
		}
		_ = open.Close()
	}
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil {
		s.maxFiles = float64(limit.Cur)
	}
	if unix.Getrlimit(unix.RLIMIT_AS, &limit) == nil {
		s.maxVirtual = float64(limit.Cur)
	}
}
