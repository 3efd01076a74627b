package dirs

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// closedLog writes 30 records in several segments, deletes those below start, and shuts down cleanly.
func closedLog(t *testing.T, start int64) (vfs.FS, storage.LogConfig, storage.TopicPartition) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	cfg := testConfig()
	cfg.SegmentBytes = 1024
	m := openTestManager(t, managerConfig(fsys, "/data"))
	l := openIn(t, m, cfg)
	for i := range int32(30) {
		mustAppend(t, l, produce{pid: 1, seq: i, size: 100})
	}
	l.SetHighWatermark(l.LogEndOffset())
	testkit.Check(t, l.AdvanceLogStart(start))
	testkit.Check(t, m.Close())
	return fsys, cfg, l.Partition()
}

func TestCleanMarker_a_corrupt_checkpoint_does_not_advance_the_log_start(t *testing.T) {
	fsys, cfg, tp := closedLog(t, 2)
	testkit.Check(t, writeOffsets(fsys, "/data", LogStartCheckpoint, offsets{tp: 22}))
	if l := openIn(t, openTestManager(t, managerConfig(fsys, "/data")), cfg); l.LogStartOffset() != 2 {
		t.Errorf("the log starts at %d", l.LogStartOffset())
	}
}

func TestCleanMarker_reveals_a_first_segment_that_was_lost_with_the_manifest(t *testing.T) {
	fsys, cfg, tp := closedLog(t, 0)
	// A startup that doesn't open the log passes the offset on.
	testkit.Check(t, openTestManager(t, managerConfig(fsys, "/data")).Close())
	for _, name := range []string{"00000000000000000000.log", string(storage.FileManifest)} {
		testkit.Check(t, fsys.Remove("/data/"+tp.String()+"/"+name))
	}
	l := openIn(t, openTestManager(t, managerConfig(fsys, "/data")), cfg)
	if damaged := l.Damaged(); l.LogStartOffset() != 0 || len(damaged) != 1 || damaged[0].Start != 0 {
		t.Errorf("the log starts at %d, and lacks %v", l.LogStartOffset(), damaged)
	}
}

func TestCleanMarker_a_corrupt_list_is_ignored(t *testing.T) {
	marker := encodeCleanMarker(offsets{{Topic: "a-b", Partition: 1}: 10})
	if starts := decodeCleanMarker(marker); starts[storage.TopicPartition{Topic: "a-b", Partition: 1}] != 10 {
		t.Errorf("%v", starts)
	}
	for i := len(kafkaCleanMarker); i < len(marker); i++ {
		corrupt := slices.Clone(marker)
		corrupt[i] ^= 2
		if starts := decodeCleanMarker(corrupt); starts != nil {
			t.Errorf("%q gives %v", corrupt, starts)
		}
	}
}
