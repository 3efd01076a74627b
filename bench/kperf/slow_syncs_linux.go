package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A seccomp filter holds each sync in the kernel until a supervisor process lets it continue. strace can inject such a
// delay too, but it slowed Kafka's other system calls so much that even a load without syncs fell behind.

const (
	// maxDelayedSyncs is how many syncs wait at a time. Further ones wait longer.
	maxDelayedSyncs = 4096
	// listenerFD is the supervisor's descriptor for the filter's notifications.
	listenerFD = 3
)

// slowDisk says which syncs are delayed, and for how long.
type slowDisk struct {
	delay        time.Duration
	serial       bool
	while, under string
	lastDue      time.Time
}

// delays reports whether a thread's sync of a file descriptor is delayed.
func (d *slowDisk) delays(thread uint32, fd uint64) bool {
	if d.while != "" && unix.Access(d.while, unix.F_OK) != nil {
		return false
	}
	if d.under == "" {
		return true
	}
	name, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", thread, fd))
	return strings.HasPrefix(name+"/", d.under+"/")
}

// nextDue returns when a sync that arrives now may continue.
func (d *slowDisk) nextDue() time.Time {
	start := time.Now()
	if d.serial && d.lastDue.After(start) {
		start = d.lastDue
	}
	d.lastDue = start.Add(d.delay)
	return d.lastDue
}

// slowSyncs replaces this process with a command whose syncs block for longer, as do those of its children.
func slowSyncs(args []string) (any, error) {
	var disk slowDisk
	fs := flag.NewFlagSet("slow-syncs", flag.ExitOnError)
	fs.DurationVar(&disk.delay, "delay", 2*time.Millisecond, "how much longer a sync blocks")
	fs.BoolVar(&disk.serial, "serial", false, "delay one sync after another, as a saturated disk does")
	fs.StringVar(&disk.while, "while", "", "delay syncs only while this file exists")
	fs.StringVar(&disk.under, "under", "", "delay only the syncs in this directory, given as an absolute path")
	supervise := fs.Bool("supervise", false, "run as the supervisor, which this command starts itself")
	fs.Parse(args)
	if fs.NArg() == 0 {
		return nil, errors.New("a command is required")
	}
	if *supervise {
		return nil, superviseSyncs(&disk)
	}
	program, err := exec.LookPath(fs.Arg(0))
	if err != nil {
		return nil, err
	}

	runtime.LockOSThread() // only this thread gets the filter
	listener, err := filterSyncs()
	if err != nil {
		return nil, fmt.Errorf("installing a seccomp filter: %w", err)
	}
	supervisor := exec.Command("/proc/self/exe", append([]string{"slow-syncs", "-supervise"}, args...)...)
	supervisor.ExtraFiles, supervisor.Stderr = []*os.File{listener}, os.Stderr
	started := make(chan error)
	go func() { started <- supervisor.Start() }() // on a thread without the filter
	if err := <-started; err != nil {
		return nil, err
	}
	return nil, unix.Exec(program, fs.Args(), os.Environ())
}

func filterSyncs() (listener *os.File, err error) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the system call's number
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FSYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return nil, err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return nil, errno
	}
	return os.NewFile(fd, "seccomp"), nil
}

type delayedSync struct {
	id  uint64
	due time.Time
}

// superviseSyncs delays syncs until the last process with the filter has exited.
func superviseSyncs(disk *slowDisk) error {
	delayed := make(chan delayedSync, maxDelayedSyncs)
	defer close(delayed)
	go continueSyncs(delayed)
	for {
		events := []unix.PollFd{{Fd: listenerFD, Events: unix.POLLIN}}
		_, err := unix.Poll(events, -1)
		if errors.Is(err, unix.EINTR) || events[0].Revents == unix.POLLERR { // a signal has arrived
			continue
		}
		if err != nil || events[0].Revents&unix.POLLIN == 0 {
			return err
		}

		var notification struct { // seccomp_notif
			id     uint64
			thread uint32
			_      [20]byte
			args   [6]uint64
		}
		if !listenerIoctl(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&notification)) {
			continue
		}
		if disk.delays(notification.thread, notification.args[0]) {
			delayed <- delayedSync{notification.id, disk.nextDue()}
		} else {
			continueSync(notification.id)
		}
	}
}

func continueSyncs(delayed <-chan delayedSync) {
	for s := range delayed {
		for time.Now().Before(s.due) { // time.Sleep rounds up to a millisecond
			_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(time.Until(s.due)))), nil)
		}
		continueSync(s.id)
	}
}

func continueSync(id uint64) {
	response := struct { // seccomp_notif_resp
		id    uint64
		_     [12]byte
		flags uint32
	}{id: id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	listenerIoctl(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response))
}

// listenerIoctl returns false if a signal has ended the sync meanwhile.
func listenerIoctl(request uintptr, argument unsafe.Pointer) bool {
	for {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, listenerFD, request, uintptr(argument)); errno != unix.EINTR {
			return errno == 0
		}
	}
}
