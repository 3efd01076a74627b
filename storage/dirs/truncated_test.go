package dirs

import (
	"path"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestTruncatedRecordsAreKeptForSevenDays(t *testing.T) {
	const now = 1_800_000_000_000
	fsys := vfs.NewMem(vfs.MemOptions{Now: func() time.Time { return time.UnixMilli(now) }})
	m := testkit.Must(OpenManager(t.Context(), ManagerConfig{FS: fsys, Dirs: []string{"/d"}, ClusterID: "c", NodeID: 1}))
	defer func() { testkit.Check(t, m.Close()) }()
	cfg := storage.DefaultLogConfig()
	cfg.SegmentBytes = 300
	l := testkit.Must(m.Open(storage.TopicPartition{Topic: "orders"}, storage.TopicID{1}, cfg))

	var tail []byte
	for offset := range int64(12) {
		b := batch.NewBuilder().SetBaseOffset(offset).SetLeaderEpoch(1).Append(now, nil, []byte("value")).Build()
		testkit.Must(l.AppendAsFollower(now, b))
		if offset >= 2 {
			tail = append(tail, b...)
		}
	}

	dir := testkit.Must(m.KeepTruncated(l, 2))
	testkit.Check(t, l.TruncateTo(2))
	testkit.Check(t, m.ExpireTruncated(now+KeepTruncatedMillis-1))
	var kept []byte
	for _, f := range testkit.Must(fsys.ReadDir(dir)) {
		kept = append(kept, testkit.Must(vfs.ReadFile(fsys, path.Join(dir, f.Name()), 1000))...)
	}
	expect.Equal(t, "directory of the copy", dir, "/d/orders-0.2_12_1-truncated-stray")
	expect.Equal(t, "bytes of the copy just before it expires", kept, tail)

	testkit.Check(t, m.ExpireTruncated(now+KeepTruncatedMillis))
	expect.Equal(t, "the copy exists after seven days", exists(t, fsys, dir), false)
	expect.Equal(t, "log end offset", l.LogEndOffset(), 2)
}

func TestKeepMirrored_leaves_space_to_fetch_all_logs_again(t *testing.T) {
	const now, partitions = 1_800_000_000_000, 4
	fsys := vfs.NewMem(vfs.MemOptions{Budget: 800_000, Now: func() time.Time { return time.UnixMilli(now) }})
	m := testkit.Must(OpenManager(t.Context(), ManagerConfig{FS: fsys, Dirs: []string{"/d"}, ClusterID: "c", NodeID: 1}))
	defer func() { testkit.Check(t, m.Close()) }()
	fetch := func(l *storage.Log) {
		testkit.Must(l.AppendAsFollower(now, batch.NewBuilder().Append(now, nil, make([]byte, 110_000)).Build()))
	}
	var logs []*storage.Log
	for partition := range int32(partitions) {
		tp := storage.TopicPartition{Topic: "mirror", Partition: partition}
		logs = append(logs, testkit.Must(m.Open(tp, storage.TopicID{1}, storage.DefaultLogConfig())))
		fetch(logs[partition])
	}

	copies := 0
	for _, l := range logs {
		if _, err := m.KeepMirrored(l); err == nil {
			copies++
		}
		testkit.Check(t, l.Reset(0))
		testkit.Check(t, m.RemoveDeletedNow())
	}
	expect.Equal(t, "copies", copies, 2)
	for _, l := range logs {
		fetch(l)
	}

	testkit.Check(t, m.ExpireTruncated(now+KeepTruncatedMillis))
	testkit.Must(m.KeepMirrored(logs[0]))
}
