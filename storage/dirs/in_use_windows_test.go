package dirs

import (
	"errors"
	"os"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestLog_on_the_disk_outlasts_a_program_that_holds_a_segment(t *testing.T) {
	dir, cfg := vfs.Path(t.TempDir()), testConfig()
	cfg.Compact = true
	m := openTestManager(t, managerConfig(vfs.OS(), dir))
	defer func() { testkit.Check(t, m.Close()) }()
	l := openIn(t, m, cfg)
	for _, step := range []struct {
		name string
		do   func() (done bool, err error)
	}{
		{"compaction", func() (bool, error) {
			before := l.Size()
			_, err := l.Clean(storage.CleanRequest{NowMillis: testNow, Keys: storage.NewOffsetMap(1<<12, 0.9)})
			return l.Size() < before, err
		}},
		{"reset", func() (bool, error) {
			err := l.Reset(0)
			return l.Size() == 0, err
		}},
		{"retention", func() (bool, error) {
			n, err := l.ApplyRetention(muchLater, l.LogEndOffset())
			return n > 0, err
		}},
	} {
		fill(t, l, 60)
		l.SetHighWatermark(l.LogEndOffset())
		// Like most programs, package os doesn't share the right to delete.
		held := testkit.Must(os.Open(l.Dir() + "/00000000000000000000.log"))
		done, err := step.do()
		testkit.Check(t, held.Close())
		if !errors.Is(err, storage.ErrFileUnavailable) {
			expect.RequireNoError(t, step.name+" while the segment is held", err)
		}
		expect.RequireEqual(t, step.name+" has had an effect while the segment is held", done, false)
		expect.RequireNoError(t, "Log.Err after the "+step.name, l.Err())

		done, err = step.do()
		expect.RequireNoError(t, step.name+" after the segment was released", err)
		expect.RequireEqual(t, step.name+" has had an effect after the segment was released", done, true)
	}

	held := testkit.Must(os.Open(l.Dir() + "/partition.metadata"))
	testkit.Check(t, m.Delete(testTP))
	testkit.Check(t, held.Close())
	testkit.Check(t, m.RemoveDeleted(muchLater))
	expect.Equal(t, "directories after the deletion", testkit.Subdirs(t, vfs.OS(), dir), nil)
}
