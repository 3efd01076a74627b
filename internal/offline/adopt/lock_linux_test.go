package adopt

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// sharedFlock is flock as on macOS, FreeBSD and NFS: its lock belongs to the open file, but conflicts with POSIX locks,
// even with those of the same process. Linux's open file description locks behave in the same way.
func sharedFlock(fd, how int) error {
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if how == unix.LOCK_UN {
		lock.Type = unix.F_UNLCK
	}
	return unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &lock)
}

func TestLockAsKafka_excludes_both_brokers_whether_or_not_their_locks_conflict(t *testing.T) {
	for system, flock := range map[string]func(fd, how int) error{"Linux": unix.Flock, "macOS": sharedFlock} {
		// Kafka's lock is taken as an open file description lock, so that it acts like that of another process.
		for broker, lockAsBroker := range map[string]func(fd, how int) error{"Kafka": sharedFlock, "kbroker": flock} {
			t.Run(system+"/"+broker, func(t *testing.T) {
				name := t.TempDir() + "/.lock"
				ours, theirs := testkit.Must(os.Create(name)), testkit.Must(os.Create(name))
				defer func() { testkit.Check(t, errors.Join(ours.Close(), theirs.Close())) }()
				testkit.Check(t, lockAsBroker(int(theirs.Fd()), unix.LOCK_EX|unix.LOCK_NB))
				for _, mode := range []int{os.O_RDONLY, os.O_RDWR} {
					if err := lockAsKafka(ours, mode, flock); !errors.Is(err, ErrRunning) {
						t.Errorf("while the broker runs, with mode %d: %v", mode, err)
					}
				}
				testkit.Check(t, lockAsBroker(int(theirs.Fd()), unix.LOCK_UN))
				testkit.Check(t, lockAsKafka(ours, os.O_RDWR, flock))
				if lockAsBroker(int(theirs.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
					t.Error("the broker can start during the import")
				}
			})
		}
	}
}
