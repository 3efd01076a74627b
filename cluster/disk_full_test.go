package cluster

import (
	"bytes"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
		expect.RequireNoError(t, "append while there is space", fillTopic(t, p, 1, time.Now()))
		expect.RequireEqual(t, "whether the disk is full at first", n.DiskStats().Full, false)

		n.fs.(*vfs.Mem).SetFault(vfs.FailWhere(func(op vfs.Op) bool {
			return op.Kind == vfs.OpWrite &&
				strings.HasSuffix(op.Name, ".log")
		}, syscall.ENOSPC))
		for range 20 {
			expect.RequireErrorIs(t, "append on the full disk", fillTopic(t, p, 1, time.Now()), storage.ErrNoSpace)
			time.Sleep(time.Second / 2)
		}
		s := n.DiskStats()
		expect.Equal(t, "whether the disk is full while appends are rejected", s.Full, true)
		expect.Equal(t, "rejected writes", s.RefusedWrites, 20)

		n.fs.(*vfs.Mem).SetFault(nil)
		testkit.Check(t, fillTopic(t, p, 1, time.Now()))
		time.Sleep(5 * time.Second)
		expect.Equal(t, "whether the disk is full once there is space", n.DiskStats().Full, false)
		n.stop()
	})
}
