package routine

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// These cases have no recording: they show what kbroker does on file systems that are really full.

// fillerFile belongs to another program.
const fillerFile = "filler"

func startOnSmallDisks(t *testing.T) (*kbroker, *run) {
	t.Parallel()
	disks := []string{proc.SmallDisk(t, 16), proc.SmallDisk(t, 16), proc.SmallDisk(t, 16)}
	k := startKbroker(t, len(disks), disks...)
	r := newRun(t, k, len(disks), "full")
	r.fill(r.all...)
	return k, r
}

func (r *run) fillDisks(ids ...int32) {
	for _, id := range ids {
		f, err := os.OpenFile(filepath.Join(r.brokers.dataDir(id), fillerFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		for err == nil {
			_, err = f.Write(largeValue)
		}
		f.Close()
		if !errors.Is(err, syscall.ENOSPC) {
			r.Fatalf("filling the disk: got error %v, want ENOSPC", err)
		}
	}
}

func TestFullDisks_a_lower_retention_frees_them_after_restarts(t *testing.T) {
	k, r := startOnSmallDisks(t)
	for _, end := range []func(...int32) error{k.stop, k.kill, k.stop} {
		r.fillDisks(r.all...)
		_ = end(r.all...) // the exit code shows that the logs couldn't be closed
		r.fillDisks(r.all...)
		r.start(r.all...)
	}
	r.awaitKeys("a b c d e")
	r.configure("retention.bytes=1", "file.delete.delay.ms=0")
	r.awaitKeys("e")
	r.produce("new")
	r.settle()
}

func TestFullDisks_no_repair_refills_the_disk_that_a_script_has_freed(t *testing.T) {
	k, r := startOnSmallDisks(t)
	r.stop(3)
	r.fillDisks(3)
	r.shell(keepLatest, 3)
	r.start(3)
	testkit.Await(t, timeout, "a deferred repair", func() bool {
		out, _ := k.nodes[2].Command(t, "status", "--http", k.nodes[2].HTTP)
		return strings.Contains(out, "deferred")
	})
	r.produce("new")
	r.settle()
	r.awaitKeys("a b c d e new")
	r.shell(`test ! -s $P/00000000000000000000.log; rm `+fillerFile, 3)
	k.awaitSuccess(t, 3, "cluster", "scrub")
	r.stop(1)
	r.reassign(3)
	r.awaitISR(3)
	r.awaitKeys("a b c d e new")
}
