package storage

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// newBusyReplica returns a replica's log whose leader epoch is durable.
func newBusyReplica(t *testing.T) *observedLog {
	o := newObservedLog(t, DefaultLogConfig())
	o.Discard()
	o.open(DefaultLogConfig(), replicaOptions(false, 0))
	o.replicateEach(testNow)
	testkit.Check(t, o.Sync())
	return o
}

// abortTxn appends two batches. The producer must be new.
func (o *observedLog) abortTxn(producer int64) {
	mustAppend(o.t, o.Log, txn(producer, 0, 0))
	endTxn(o.t, o.Log, producer, 0, batch.ControlAbort, 0)
}

// checkpointWhileBusy is a periodic checkpoint after two aborted transactions, of which the second isn't synced.
func (o *observedLog) checkpointWhileBusy() {
	o.abortTxn(o.LogEndOffset())
	testkit.Check(o.t, o.Sync())
	o.abortTxn(o.LogEndOffset())
	testkit.Check(o.t, errors.Join(o.Snapshot(), o.SnapshotUnsynced(1)))
}

func TestSnapshotUnsynced_waits_for_growth_and_for_durable_epochs(t *testing.T) {
	o := newBusyReplica(t)
	want := func(when string, minBytes int64, offsets ...int64) {
		t.Helper()
		syncs := o.syncsOf(func() error { return o.SnapshotUnsynced(minBytes) })
		expect.Equal(t, "syncs "+when, syncs, "")
		expect.Equal(t, "snapshots "+when, o.producers.snapshots, offsets)
	}
	o.replicateEach(testNow)
	want("before the log has grown enough", 3*recordBytes)
	o.replicateEach(testNow)
	want("once it has", 3*recordBytes, 3)
	o.replicateEach(testNow, testNow)
	want("before it has grown as much again", 3*recordBytes, 3)

	o.replicate(5, 1, 1, testNow)
	want("while a leader epoch is unsynced", 1, 3)
	testkit.Check(t, o.Sync())
	o.replicate(6, 1, 1, testNow)
	want("once the epoch is durable", 1, 3, 7)

	testkit.Check(t, errors.Join(o.TruncateTo(6), o.Sync()))
	o.replicate(6, 1, 1, testNow)
	want("after a truncation has removed the latest one", 3*recordBytes, 3, 7)
}

func TestSnapshotUnsynced_writes_no_more_than_the_log_has_grown(t *testing.T) {
	o := newBusyReplica(t)
	for producer := range int64(10) {
		o.abortTxn(producer)
	}
	testkit.Check(t, o.SnapshotUnsynced(1))
	o.replicateEach(testNow)
	testkit.Check(t, o.SnapshotUnsynced(1))
	expect.Equal(t, "snapshots", o.producers.snapshots, []int64{21})
}

func TestSnapshotUnsynced_retains_the_latest_durable_snapshot(t *testing.T) {
	o := newBusyReplica(t)
	testkit.Check(t, o.Snapshot())
	for range 4 {
		o.replicateEach(testNow)
		testkit.Check(t, o.SnapshotUnsynced(1))
	}
	expect.Equal(t, "snapshots while the sync lags", o.producers.snapshots, []int64{1, 4, 5})

	testkit.Check(t, o.Sync())
	o.replicateEach(testNow)
	testkit.Check(t, o.SnapshotUnsynced(1))
	expect.Equal(t, "snapshots after the sync", o.producers.snapshots, []int64{5, 6})
}

// The directory is copied while the broker runs, and put back beside a later clean-shutdown marker.
func TestSnapshotUnsynced_a_copied_directory_has_the_aborted_transactions(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	o.replicateEach(testNow)
	testkit.Check(t, o.Sync())
	o.abortTxn(1)
	want := mustListAborted(t, o.Log, 0, 3)
	testkit.Check(t, o.SnapshotUnsynced(1))
	expect.RequireEqual(t, "snapshots", o.producers.snapshots, []int64{3})

	o.Discard()
	o.open(DefaultLogConfig(), OpenOptions{CleanShutdown: true, RecoveryPoint: 3})
	expect.Equal(t, "aborted transactions", mustListAborted(t, o.Log, 0, 3), want)
}

func TestSnapshot_a_busy_replica_recovers_from_the_checkpoint_before_the_last(t *testing.T) {
	for name, survival := range map[string]vfs.Survival{"kill": vfs.KeepAll, "power loss": vfs.LoseUnsynced} {
		t.Run(name, func(t *testing.T) {
			o := newBusyReplica(t)
			for range 5 {
				o.checkpointWhileBusy()
			}
			recoveryPoint := o.DurableEndOffset()
			testkit.Check(t, o.Sync())
			end := o.LogEndOffset()
			want := mustListAborted(t, o.Log, 0, end)
			o.abortTxn(end)
			testkit.Check(t, o.Snapshot())

			// The operating system has written back the snapshots and the manifest's name meanwhile.
			testkit.Check(t, o.mem.SyncDir(o.Dir()))
			for _, at := range o.producers.snapshots {
				testkit.Check(t, syncFile(o.mem, o.fileName(at, suffixSnapshot)))
			}
			o.mem = o.mem.Crash(vfs.CrashOptions{Unsynced: survival})
			var loaded []string
			o.mem.SetFault(func(op vfs.Op) error {
				if op.Kind == vfs.OpRead && strings.HasSuffix(op.Name, suffixSnapshot) {
					loaded = append(loaded, op.Name)
				}
				return nil
			})
			o.open(DefaultLogConfig(), replicaOptions(false, recoveryPoint))

			const fourthCheckpoint = 1 + 4*4
			expect.Equal(t, "loaded snapshots", slices.Compact(loaded),
				[]string{o.fileName(fourthCheckpoint, suffixSnapshot)})
			expect.Equal(t, "the checksum reaches that snapshot",
				o.manifest.Bound(manifest.TxnsCheckedBelow) >= fourthCheckpoint, true)
			expect.Equal(t, "warnings", o.takeWarnings(), 0)
			expect.Equal(t, "aborted transactions", mustListAborted(t, o.Log, 0, end), want)
			expect.Equal(t, "the log needs a repair", o.Integrity().NeedsRepair(), false)
		})
	}
}

func TestSnapshot_the_checksum_covers_the_durable_transactions(t *testing.T) {
	o := newBusyReplica(t)
	want := func(when string, below, entries int64) {
		t.Helper()
		expect.Equal(t, "TxnsCheckedBelow "+when, o.manifest.Bound(manifest.TxnsCheckedBelow), below)
		expect.Equal(t, "entries in the checksum "+when, o.manifest.ActiveTxns().Entries, entries)
	}
	o.checkpointWhileBusy()
	testkit.Check(t, o.Snapshot())
	want("beside an unsynced transaction", 3, 1)

	testkit.Check(t, o.Sync())
	o.abortTxn(9)
	expect.Equal(t, "syncs of a checkpoint", o.syncsOf(o.Snapshot), "")
	want("without a new snapshot", 5, 2)

	testkit.Check(t, o.Close(testNow))
	want("after a clean close", 7, 3)
}
