package dirs

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A broker deletes such a log if the topic was deleted while the broker was down.
func TestManager_removes_an_unopened_log_after_the_brokers_delay(t *testing.T) {
	const delayMillis = 1000
	fsys := vfs.NewMem(vfs.MemOptions{})
	cfg := managerConfig(fsys)
	cfg.DeleteDelayMillis = new(int64(delayMillis))
	m := openTestManager(t, cfg)
	fill(t, openIn(t, m, testConfig()), 3)
	testkit.Check(t, m.Close())

	m = openTestManager(t, cfg)
	testkit.Check(t, m.Delete(testTP))

	testkit.Check(t, m.RemoveDeleted(testNow+delayMillis-1))
	if left := testkit.Subdirs(t, fsys, "/data"); len(left) != 1 {
		t.Errorf("before the delay has elapsed, the directories are %v, want the deleted one", left)
	}
	testkit.Check(t, m.RemoveDeleted(testNow+delayMillis))
	if left := testkit.Subdirs(t, fsys, "/data"); len(left) != 0 {
		t.Errorf("after the delay, the directories are %v, want none", left)
	}
}
