//go:build unix

package child

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"
)

// duplicateWindow is how far apart a signal to this process and the same signal to its group may be, to count as one.
// Senders often do both: timeout(1) signals its child and then its group, and npx passes on what the terminal has
// already sent. A signal that is sent only to this process reaches the command this much later.
const duplicateWindow = 100 * time.Millisecond

var relayedSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1,
	syscall.SIGUSR2, syscall.SIGALRM}

// ignoredAtStart lists the signals that the caller has disabled, as nohup does, or a script for a background job. It is
// computed before main, whose handlers hide that fact.
var ignoredAtStart = slices.DeleteFunc(slices.Clone(relayedSignals), func(s os.Signal) bool {
	return !signal.Ignored(s)
})

// relay passes those signals on to the command that haven't reached it by themselves.
type relay struct {
	received chan os.Signal
	witness  *witness
	closed   chan struct{}
}

// catchSignals takes over this process's signals. A process that is started before relayTo inherits the dispositions
// that this process had at its start.
func catchSignals() *relay {
	r := &relay{received: make(chan os.Signal, len(relayedSignals)), closed: make(chan struct{})}
	signal.Reset(relayedSignals...)
	signal.Notify(r.received, relayedSignals...)

	// A shell can't trap a signal that was ignored when it started, so the witness comes first.
	r.witness = startWitness()
	for _, s := range ignoredAtStart {
		signal.Ignore(s)
	}
	return r
}

// relayTo starts to pass signals on.
func (r *relay) relayTo(command *os.Process) {
	signal.Notify(r.received, relayedSignals...) // the command may handle a signal that it has inherited as ignored
	r.witness.introduce(command.Pid)

	go func() {
		for {
			select {
			case s := <-r.received:
				go r.passOn(s, command)
			case <-r.closed:
				return
			}
		}
	}()
}

// receivedEarly returns the result of a command that a signal has ended before it could start.
func (r *relay) receivedEarly() (exit Exit, ok bool) {
	select {
	case s := <-r.received:
		return killedBy(s.(syscall.Signal)), !slices.Contains(ignoredAtStart, s)
	default:
		return Exit{}, false
	}
}

func (r *relay) passOn(s os.Signal, command *os.Process) {
	since := time.Now().Add(-duplicateWindow)
	time.Sleep(duplicateWindow)
	if !r.witness.hasReceived(s, since) {
		_ = command.Signal(s) // this fails only if the command has already exited
	}
}

// close ends the relay. Signals have no effect from then on, so that the caller can print its report.
func (r *relay) close() {
	close(r.closed)
	r.witness.stop()
}

// DieOfInterrupt ends this process with SIGINT. Only that tells a shell to abandon its loop or script: exit code 130
// means that the command has handled Ctrl-C. It returns if this process is immune to the signal.
func DieOfInterrupt() {
	isInit := os.Getpid() == 1
	if isInit || slices.Contains(ignoredAtStart, os.Interrupt) {
		return
	}

	signal.Reset(os.Interrupt)
	if err := syscall.Kill(os.Getpid(), syscall.SIGINT); err == nil {
		const deliveryTimeout = 10 * time.Second // another thread may handle the signal
		time.Sleep(deliveryTimeout)
	}
}
