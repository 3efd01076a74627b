package dirs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

func openReplicated(t *testing.T, fsys vfs.FS) *Manager {
	t.Helper()
	cfg := managerConfig(fsys, "/data")
	cfg.Replicated = true
	return openTestManager(t, cfg)
}

// closedLog writes 30 records in several segments, deletes those below start, and shuts down cleanly.
func closedLog(t *testing.T, start int64) (vfs.FS, storage.LogConfig, storage.TopicPartition) {
	t.Helper()
	fsys := vfs.NewMem(vfs.MemOptions{})
	cfg := testConfig()
	cfg.SegmentBytes = 1024
	m := openReplicated(t, fsys)
	l := openIn(t, m, cfg)
	for i := range int32(30) {
		mustAppend(t, l, produce{pid: 1, seq: i, size: 100})
	}
	l.SetHighWatermark(l.LogEndOffset())
	testkit.Check(t, l.AdvanceLogStart(start))
	testkit.Check(t, m.Close())
	return fsys, cfg, l.Partition()
}

func TestManifests_a_corrupt_checkpoint_does_not_advance_the_log_start(t *testing.T) {
	fsys, cfg, tp := closedLog(t, 2)
	testkit.Check(t, writeOffsets(fsys, "/data", LogStartCheckpoint, offsets{tp: 22}))
	l := openIn(t, openReplicated(t, fsys), cfg)
	expect.Equal(t, "log start offset", l.LogStartOffset(), 2)
	expect.Equal(t, "the log start offset is verified", l.StartVerified(), true)
}

func TestManifests_a_start_is_unverified_if_the_manifest_was_lost(t *testing.T) {
	fsys, cfg, tp := closedLog(t, 0)
	for _, name := range []string{"00000000000000000000.log", string(storage.FileManifest)} {
		testkit.Check(t, fsys.Remove("/data/"+tp.String()+"/"+name))
	}
	for start := range 2 { // the new manifest doesn't verify it
		m := openReplicated(t, fsys)
		expect.Equal(t, fmt.Sprintf("the log start offset is verified at start %d", start),
			openIn(t, m, cfg).StartVerified(), false)
		testkit.Check(t, m.Close())
	}
}

func TestManifests_are_expected_once_all_logs_of_an_older_version_have_one(t *testing.T) {
	fsys, cfg, tp := closedLog(t, 2)
	manifest := "/data/" + tp.String() + "/" + string(storage.FileManifest)
	testkit.Check(t, fsys.Remove(manifest))
	testkit.Check(t, fsys.Remove("/data/"+manifestsFile))
	unopened := openReplicated(t, fsys)
	testkit.Check(t, unopened.Checkpoint())
	testkit.Check(t, unopened.Close())

	upgraded := openReplicated(t, fsys)
	l := openIn(t, upgraded, cfg)
	expect.Equal(t, "log start offset after the upgrade", l.LogStartOffset(), 2)
	expect.Equal(t, "the log start offset is verified after the upgrade", l.StartVerified(), true)

	testkit.Check(t, upgraded.Checkpoint())
	crashed := fsys.(*vfs.Mem).Clone()
	testkit.Check(t, crashed.Remove(manifest))
	l = openIn(t, openReplicated(t, crashed), cfg)
	expect.Equal(t, "the log start offset is verified once the manifest is lost", l.StartVerified(), false)
}

func TestReplica_the_directory_of_another_partition_is_set_aside(t *testing.T) {
	fsys, cfg, tp := closedLog(t, 0)
	id := testkit.Must(storage.ReadTopicID(fsys, "/data/"+tp.String()))
	other := storage.TopicPartition{Topic: tp.Topic, Partition: tp.Partition + 1}
	testkit.Check(t, fsys.Rename("/data/"+tp.String(), "/data/"+other.String()))
	for start := range 2 {
		m := openReplicated(t, fsys)
		expect.Equal(t, fmt.Sprintf("log end offset of %v at start %d", other, start),
			testkit.Must(m.OpenKnown(other, id, cfg)).LogEndOffset(), 0)
		testkit.Check(t, m.Close())
		if names := testkit.Subdirs(t, fsys, "/data"); len(names) != 2 || !strings.HasSuffix(names[1], straySuffix) {
			t.Errorf("directories after start %d: got %q, want the new one and one that ends with %s", start, names, straySuffix)
		}
	}
}

func TestReplica_the_directory_of_a_deleted_topic_is_set_aside_without_partition_metadata(t *testing.T) {
	fsys, cfg, tp := closedLog(t, 0)
	testkit.Check(t, fsys.Remove("/data/"+tp.String()+"/partition.metadata"))
	l := testkit.Must(openReplicated(t, fsys).OpenKnown(tp, storage.TopicID{9, 9}, cfg))
	expect.Equal(t, "log end offset of the new topic's log", l.LogEndOffset(), 0)
}

func TestReplica_a_last_epoch_that_no_batch_has_is_rebuilt(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openReplicated(t, fsys)
	l := openIn(t, m, testConfig())
	for epoch := range int32(3) {
		testkit.Must(l.AppendAsLeader(storage.LeaderAppend{LeaderEpoch: epoch,
			Batch: batchtest.Parse(batch.NewBuilder().Append(0, nil, nil).Build())}))
	}
	testkit.Check(t, m.Close())
	testkit.Check(t, vfs.WriteFile(fsys, l.Dir()+"/leader-epoch-checkpoint", []byte("0\n2\n0 0\n1500 1\n"), true))

	l = openIn(t, openReplicated(t, fsys), testConfig())
	expect.Equal(t, "leader epoch of offset 1", l.EpochOf(1), 1)
	expect.Equal(t, "latest leader epoch", l.LatestEpoch(), 2)
}

func TestReplica_a_verification_restores_a_changed_topic_ID(t *testing.T) {
	fsys, cfg, _ := closedLog(t, 0)
	l := openIn(t, openReplicated(t, fsys), cfg)
	other := "version: 0\ntopic_id: " + storage.FormatID(storage.TopicID{9, 9})
	testkit.Check(t, vfs.WriteFile(fsys, l.Dir()+"/partition.metadata", []byte(other), true))
	testkit.Check(t, l.Verify(storage.VerifyRequest{VerifiedBeforeMillis: 1}))
	expect.Equal(t, "topic ID in partition.metadata", testkit.Must(storage.ReadTopicID(fsys, l.Dir())), l.TopicID())
}
