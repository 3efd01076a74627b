package dirs

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// trimmedLog returns a log with two batches of ten records, of which those below start are deleted.
func trimmedLog(t *testing.T, m *Manager, start int64) *storage.Log {
	t.Helper()
	l := openIn(t, m, testConfig())
	mustAppend(t, l, produce{n: 10})
	mustAppend(t, l, produce{n: 10})
	testkit.Check(t, l.AdvanceLogStart(start))
	return l
}

func TestMove_keeps_a_start_within_a_batch(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTwoDirs(t, fsys)
	want := state(t, trimmedLog(t, m, 5))

	moveTo(t, m, testTP, "/b", 1)
	m.Abandon()
	expect.Equal(t, "log after the move and a restart", state(t, openIn(t, openTwoDirs(t, fsys), testConfig())), want)
}

func TestKeepTruncated_names_a_file_after_its_first_batch(t *testing.T) {
	for start, base := range map[int64]int64{5: 0, 10: 10, 15: 10} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		m := openTwoDirs(t, fsys)
		dir := testkit.Must(m.KeepTruncated(trimmedLog(t, m, start), start))
		expect.Equal(t, fmt.Sprintf("copy from offset %d", start), testkit.Must(fsys.ReadDir(dir))[0].Name(),
			storage.SegmentFileName(base, storage.FileLog))
	}
}
