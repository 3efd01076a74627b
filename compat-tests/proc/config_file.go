package proc

import "testing"

// StartConfigured starts the broker with nothing but the given flags, such as --config FILE. addr is one of the
// addresses on which it will listen then.
func StartConfigured(t testing.TB, addr string, args ...string) *Broker {
	t.Helper()
	return StartCommand(t, addr, Binary(t), args...)
}

// StartCommand is StartConfigured for a program that executes the broker, such as a shell.
func StartCommand(t testing.TB, addr, program string, args ...string) *Broker {
	t.Helper()
	b := &Broker{Addr: addr, listen: addr, Dir: t.TempDir(), bin: program, args: args, other: true}
	b.endWith(t)
	b.Restart(t)
	return b
}
