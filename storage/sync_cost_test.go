package storage

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Each step lists what it syncs. Too little loses data in a power failure, and too much costs throughput.
func TestSync_SyncsExactlyWhatHasChanged(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	want := func(what string, do func() error, synced string) {
		t.Helper()
		expect.Equal(t, "files synced for "+what, o.syncsOf(do), synced)
		expect.Equal(t, "files synced again for "+what, o.syncsOf(do), "")
	}

	testkit.Check(t, o.AssignEpoch(1))
	want("an empty log", o.Sync, "")
	o.replicate(0, 1, 1, 0)
	want("no closed segment", o.SyncClosed, "epochs data t-0")
	want("the first batch", o.Sync, "0.log")
	testkit.Check(t, errors.Join(o.AssignEpoch(2), o.AssignEpoch(3)))
	want("epochs without records", o.Sync, "")
	o.RemoveIdleEpochs()
	want("their removal", o.Sync, "")
	testkit.Check(t, o.AssignEpoch(4))
	o.replicate(1, 1, 4, 0)
	want("a new epoch", o.Sync, "epochs t-0 0.log")

	o.replicate(2, 1, 4, 0)
	want("a roll", func() error { return rollNow(o.Log, testNow) }, "")
	o.replicate(3, 1, 4, 0)
	want("a closed segment", o.SyncClosed, "t-0 0.log 0.timeindex manifest t-0")
	expect.Equal(t, "recovery point", o.DurableEndOffset(), 3)
	want("the active segment", o.Sync, "3.log")
	o.rollSegment()
	want("an empty segment", o.Sync, "t-0 3.timeindex manifest")

	appendInEpoch(t, o.Log, 4, txn(1, 0, 0))
	testkit.Must(appendAsLeader(o, testNow, 4, OriginCoordinator, batch.EndTxnMarker(0, 1, 0, batch.ControlAbort, 0)))
	want("an aborted transaction", o.Sync, "4.txnindex t-0 4.log")
	o.replicate(6, 1, 4, 0)
	want("a batch after it", o.Sync, "4.log")

	want("a truncation", func() error { return o.TruncateTo(6) }, "manifest t-0 data t-0 4.log")
	want("the truncated segment", o.Sync, "t-0 4.log")
	want("a deletion", func() error { _, _, err := o.DropOldest(testNow, 3, 1); return err }, "3.snapshot manifest t-0 t-0")
	want("the epochs after it", o.Sync, "epochs t-0")

	want("a clean shutdown with an aborted transaction", func() error { return o.Close(testNow) }, "manifest")
	expect.Equal(t, "files synced for a clean start", o.syncsOf(func() error { o.reopen(true); return o.Sync() }), "")
	expect.Equal(t, "files synced for a clean shutdown",
		o.syncsOf(func() error { o.reopen(true); return o.Close(testNow) }), "")
	expect.Equal(t, "files synced for a start after a crash", o.syncsOf(func() error { o.reopen(false); return nil }),
		"data t-0")
	want("what the crashed process may have left", o.Sync, "epochs t-0 4.log")
	expect.Equal(t, "warnings", o.takeWarnings(), 0)
}

func TestAppend_SyncsAfterFlushMessages(t *testing.T) {
	o := newObservedLog(t, configWith(func(c *LogConfig) { c.FlushMessages = 2 }))
	appended := func(p produce) error {
		_, err := appendAsLeader(o, testNow, 0, OriginClient, p.batch())
		return err
	}
	for i, durable := range []int64{0, 2, 2} {
		testkit.Check(t, appended(produce{}))
		expect.Equal(t, fmt.Sprintf("recovery point after %d appends", i+1), o.DurableEndOffset(), durable)
	}

	o.SetConfig(configWith(func(c *LogConfig) { c.FlushMessages, c.MaxMessageBytes = 1, 100 }))
	expect.ErrorIs(t, "append of too large a batch", appended(produce{size: 200}), ErrMessageTooLarge)
	_, err := o.AppendAsFollower(testNow, produce{}.batch())
	expect.ErrorIs(t, "append at an old offset", err, errUnexpectedOffset)
	expect.Equal(t, "recovery point after rejected batches", o.DurableEndOffset(), 2)

	o.failing = failingOps(vfs.OpSync, suffixLog, syscall.EIO)
	expect.ErrorIs(t, "append whose sync fails", appended(produce{}), ErrStorage)
}

func TestAppend_RetriesASyncWithoutSpaceAfterASecond(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	o.replicateEach(0)
	testkit.Check(t, o.Sync())
	o.replicateEach(0, 0)

	o.failing = failingOps(vfs.OpSync, suffixLog, syscall.ENOSPC)
	expect.ErrorIs(t, "sync without space", o.Sync(), ErrNoSpace)
	o.failing = nil
	testkit.Check(t, o.SyncClosed())

	_, err := o.AppendAsFollower(testNow+unsyncedRetryMillis-1, leaderBatch(3, 0, produce{}))
	expect.ErrorIs(t, "append before the retry is due", err, ErrNoSpace)
	writes := o.opsOf(vfs.OpWrite, func() {
		testkit.Must(o.AppendAsFollower(testNow+unsyncedRetryMillis, leaderBatch(3, 0, produce{})))
	})
	expect.Equal(t, "position of the rewritten bytes", writes[0].Off, recordBytes)
	expect.Equal(t, "number of rewritten bytes", writes[0].Len, 2*recordBytes)
	for _, op := range o.opsOf(vfs.OpWrite, func() { testkit.Check(t, o.Sync()) }) {
		expect.Equal(t, "file that the next sync writes", op.Name, "/data/t-0/"+manifest.File+suffixTemp)
	}
}

func TestSyncLogs_RewritesRecoveredBytesAndSkipsLogsThatNeedRepair(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*observedLog)
		durable int64
		written bool
	}{
		"appended":  {func(*observedLog) {}, 2, false},
		"recovered": {func(o *observedLog) { o.reopen(false) }, 2, true},
		"unreadable": {func(o *observedLog) {
			o.reopen(false)
			o.failing = failingOps(vfs.OpRead, suffixLog, syscall.EIO)
		}, 0, false},
		"after a failed sync": {func(o *observedLog) {
			o.failing = failingOps(vfs.OpSync, suffixLog, syscall.ENOSPC)
			expect.ErrorIs(t, "sync without space", o.Sync(), ErrNoSpace)
		}, 0, false},
		"after a torn append": {func(o *observedLog) { o.needsTruncation = true }, 0, false},
		"stopped":             {func(o *observedLog) { o.Stop(errBoom) }, 0, false},
		"no space for the index": {func(o *observedLog) {
			o.failing = failingOps(vfs.OpCreate, suffixIndex, syscall.ENOSPC)
		}, 0, false},
		"no space for the epochs": {func(o *observedLog) {
			o.failing = failingOps(vfs.OpCreate, leaderEpochFile+suffixTemp, syscall.ENOSPC)
		}, 0, false},
	} {
		o := newObservedLog(t, DefaultLogConfig())
		o.replicateEach(0, 0)
		c.prepare(o)
		writes := o.opsOf(vfs.OpWrite, func() { SyncLogs([]*Log{o.Log}, func([]string) bool { return true }) })
		written := slices.ContainsFunc(writes, func(op vfs.Op) bool { return strings.HasSuffix(op.Name, suffixLog) })
		expect.Equal(t, name+": durable end offset", o.DurableEndOffset(), c.durable)
		expect.Equal(t, name+": the .log file is rewritten", written, c.written)
	}
}

func TestDataDir_SyncsEachChangeOnceAndRemembersAFailure(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	h := standaloneDataDir(o.mem, "/data")
	first, second := h.changed(), h.changed()
	expect.Equal(t, "directories synced for two changes", o.syncsOf(func() error {
		return errors.Join(h.sync(first), h.sync(second), h.sync(0))
	}), "data")

	o.failing = failingOps(vfs.OpSyncDir, "", syscall.EIO)
	expect.ErrorIs(t, "a failed sync", h.sync(h.changed()), syscall.EIO)
	o.failing = nil
	expect.ErrorIs(t, "the retry of the failed sync", h.sync(h.changed()), syscall.EIO)

	shared := h.sharedConfig(testConfig())
	expect.Equal(t, "an equal configuration is shared", h.sharedConfig(testConfig()) == shared, true)
	expect.Equal(t, "shared form of another configuration", *h.sharedConfig(cleanConfig()), cleanConfig())
}

func TestLeaderEpochs_AreWrittenAndSyncedOnlyForRecords(t *testing.T) {
	const clean, unsaved, unsynced = "clean", "unsaved", "unsynced"
	stored := []epochEntry{{1, 0}, {3, 5}, {4, 8}}
	for name, c := range map[string]struct {
		before            string
		change            func(*leaderEpochs)
		want              []epochEntry
		needsSync, writes bool
	}{
		"the same epoch": {clean, func(e *leaderEpochs) { e.assign(4, 8); e.assignIdle(4, 9) }, stored, false,
			false},
		"an earlier start": {clean, func(e *leaderEpochs) { e.assign(4, 7) }, []epochEntry{{1, 0}, {3, 5}, {4, 7}},
			true, true},
		"an older epoch continues": {clean, func(e *leaderEpochs) { e.assign(3, 8) }, stored[:2], true, true},
		"idle": {clean, func(e *leaderEpochs) { e.assignIdle(5, 9) },
			append(stored[:3:3], epochEntry{5, 9}), false, true},
		"idle after unsaved": {unsaved, func(e *leaderEpochs) { e.assignIdle(5, 9) },
			append(stored[:3:3], epochEntry{5, 9}), true, true},
		"idle after unsynced": {unsynced, func(e *leaderEpochs) { e.assignIdle(5, 9) },
			append(stored[:3:3], epochEntry{5, 9}), true, true},
		"idle replaces idle": {clean, func(e *leaderEpochs) { e.assignIdle(5, 8) },
			append(stored[:2:2], epochEntry{5, 8}), false, true},
		"idle replaces records": {clean, func(e *leaderEpochs) { e.assignIdle(2, 9) }, []epochEntry{{1, 0}, {2, 9}}, true,
			true},
		"loaded and assigned again": {clean, func(e *leaderEpochs) { e.truncateLoaded(8); e.assignIdle(4, 8) }, stored, false,
			false},
		"loaded, idle at the end":   {clean, func(e *leaderEpochs) { e.truncateLoaded(8) }, stored[:2], false, true},
		"loaded, records lost":      {clean, func(e *leaderEpochs) { e.truncateLoaded(7) }, stored[:2], true, true},
		"loaded, two epochs lost":   {clean, func(e *leaderEpochs) { e.truncateLoaded(5) }, stored[:1], true, true},
		"loaded, complete":          {clean, func(e *leaderEpochs) { e.truncateLoaded(9) }, stored, false, false},
		"idle removed":              {clean, func(e *leaderEpochs) { e.truncateIdle(8) }, stored[:2], false, true},
		"idle removed from unsaved": {unsaved, func(e *leaderEpochs) { e.truncateIdle(8) }, stored[:2], true, true},
		"idle removed, unsynced":    {unsynced, func(e *leaderEpochs) { e.truncateIdle(8) }, stored[:2], true, true},
		"the same start": {clean, func(e *leaderEpochs) { e.truncateStart(0); e.truncateStart(-1) }, stored, false,
			false},
		"start at an epoch": {clean, func(e *leaderEpochs) { e.truncateStart(5) }, stored[1:], true, true},
		"start within the first": {clean, func(e *leaderEpochs) { e.truncateStart(2) },
			[]epochEntry{{1, 2}, {3, 5}, {4, 8}}, true, true},
		"moved": {unsaved, func(e *leaderEpochs) { e.moved("/data") }, stored, false, false},
		"moved, then idle": {unsynced, func(e *leaderEpochs) {
			e.moved("/data")
			e.assignIdle(5, 8)
			e.assignIdle(4, 8)
		}, stored, false, false},
	} {
		mem := testDirFS(t).(*vfs.Mem)
		e := &leaderEpochs{dir: "/data"}
		e.set(stored)
		switch c.before {
		case clean:
			testkit.Check(t, e.sync(mem))
		case unsynced:
			testkit.Check(t, e.save(mem))
		}

		c.change(e)
		needsSync, ops := e.needsSync(), mem.Ops()
		testkit.Check(t, e.save(mem))
		expect.Equal(t, name+": leader epochs", e.load(), c.want)
		expect.Equal(t, name+": a sync is needed", needsSync, c.needsSync)
		expect.Equal(t, name+": the file is written", mem.Ops() > ops, c.writes)
	}
}

func TestTruncation_CheckpointsOnlyWhatItLowers(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(*Log) error
		want string
	}{
		"at the end":            {func(l *Log) error { return l.TruncateTo(106) }, ""},
		"at the recovery point": {func(l *Log) error { return l.TruncateTo(104) }, "high 104"},
		"at the cleaned offset": {func(l *Log) error { return l.TruncateTo(103) }, "high 103, recovery 103"},
		"below both":            {func(l *Log) error { return l.TruncateTo(102) }, "high 102, recovery 102, dirty 102"},
		"at the start": {func(l *Log) error { return l.TruncateTo(100) },
			"high 100, start 100, recovery 100, dirty 0"},
		"below the start":      {func(l *Log) error { return l.TruncateTo(50) }, "high 50, start 50, recovery 50, dirty 0"},
		"reset to zero":        {func(l *Log) error { return l.Reset(0) }, "high 0, start 0, recovery 0, dirty 0"},
		"reset beyond the end": {func(l *Log) error { return l.Reset(200) }, "high 200, start 200, recovery 100, dirty 0"},
		"the same start":       {func(l *Log) error { return l.AdvanceLogStart(100) }, ""},
		"a higher start":       {func(l *Log) error { return l.AdvanceLogStart(106) }, "start 106"},
	} {
		o := indexedLog(t, 0, 0, 0, 0)
		testkit.Check(t, o.Sync())
		o.replicateEach(0, 0)
		o.firstDirty.Store(103)
		o.checkpoints = nil
		expect.Equal(t, name+": log start offset to save, which the file names imply", o.OffsetsToSave().LogStart, 0)
		testkit.Check(t, c.do(o.Log))
		expect.Equal(t, name+": checkpoints", strings.Join(o.checkpoints, ", "), c.want)
		expect.Equal(t, name+": truncations at the next append", len(o.opsOf(vfs.OpTruncate, func() { o.replicateEach(0) })),
			0)
	}

	o := newObservedLog(t, DefaultLogConfig())
	testkit.Check(t, o.Reset(0))
	expect.Equal(t, "checkpoints of a log that stays at offset 0", o.checkpoints, []string{"high 0"})
	expect.ErrorIs(t, "Reset to a negative offset", o.Reset(-1), ErrOffsetOutOfRange)
}
