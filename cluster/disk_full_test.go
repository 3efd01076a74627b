package cluster

import (
	"bytes"
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A broker alone can't hand over to anybody. It reports its disk as full for as long as it rejects producers.
func TestDiskFull_a_standalone_broker_reports_it(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logs bytes.Buffer
		n := runBudgetNode(t, 0, 0, &logs)
		n.create("a", 1)
		p := n.partition("a", 0)
		if err := fillTopic(t, p, 1, time.Now()); err != nil || n.DiskStats().Full {
			t.Fatal(err, n.DiskStats())
		}
		n.fs.(*vfs.Mem).SetFault(vfs.FailWhere(func(op vfs.Op) bool {
			return op.Kind == vfs.OpWrite &&
				strings.HasSuffix(op.Name, ".log")
		}, syscall.ENOSPC))
		for range 20 {
			if err := fillTopic(t, p, 1, time.Now()); !errors.Is(err, storage.ErrNoSpace) {
				t.Fatal(err)
			}
			time.Sleep(time.Second / 2)
		}
		if s := n.DiskStats(); !s.Full || s.RefusedWrites != 20 {
			t.Errorf("%+v", s)
		}
		n.fs.(*vfs.Mem).SetFault(nil)
		testkit.Check(t, fillTopic(t, p, 1, time.Now()))
		time.Sleep(5 * time.Second)
		if n.DiskStats().Full {
			t.Error("the disk is said to be full though there is room again")
		}
		n.stop()
	})
}
