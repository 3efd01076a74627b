package storage

import (
	"math"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// These tests repair a log after cleanup.policy has changed to delete, from a copy that is compacted differently.

func (l *cleanLog) setCompacted(compacted bool) {
	cfg := l.Config()
	cfg.Compact, cfg.Delete = compacted, !compacted
	l.SetConfig(cfg)
}

// followerOf returns a log that has fetched a leader's closed segments, and has never run a compaction itself.
func followerOf(leader *cleanLog) *cleanLog {
	l := openClean(leader.t, cleanConfig())
	l.setCompacted(false)
	v := leader.segments.current()
	for i, s := range v.segments[:len(v.segments)-1] {
		found := testkit.Must(leader.ReadIntact(OffsetRange{Start: s.base, End: v.endOf(i)}, 1<<20))
		testkit.Must(l.AppendAsFollower(l.now, found.Records))
		l.InheritRemovedDeletions(found.DeletionsRemovedBelow)
		l.newSegment()
	}
	l.SetHighWatermark(l.LogEndOffset())
	return l
}

func (l *cleanLog) loseFirstSegment() {
	l.t.Helper()
	testkit.Check(l.t, l.Close(l.now))
	testkit.Check(l.t, l.fs.Remove(files(l.t, l.fs, suffixLog)[0]))
	l.reopen(true)
	expect.Equal(l.t, "the log needs a repair", l.Integrity().NeedsRepair(), true)
}

func (l *cleanLog) replaceFirstSegmentFrom(other *cleanLog) {
	l.t.Helper()
	l.loseFirstSegment()
	testkit.Check(l.t, l.Repair(repairFrom(other.Log)))
	expect.Equal(l.t, "the log still needs a repair", l.Integrity().NeedsRepair(), false)
}

func TestRepair_AbortedRecordsThatComeBackAreAborted(t *testing.T) {
	leader, uncompacted := openClean(t, cleanConfig()), openClean(t, cleanConfig())
	for _, l := range []*cleanLog{leader, uncompacted} {
		l.send(send{records: []kv{{"a", "aborted"}}, pid: 7, txn: true})
		l.end(7, batch.ControlAbort)
		l.send(send{records: []kv{{"b", "committed"}}, pid: 7, seq: 1, txn: true})
		l.end(7, batch.ControlCommit)
		l.newSegment()
	}
	leader.compact()
	l := followerOf(leader)

	l.replaceFirstSegmentFrom(uncompacted)
	expect.Equal(t, "aborted transactions", testkit.Must(l.AbortedTxns(0, 4)),
		[]AbortedTxn{{ProducerID: 7, FirstOffset: 0, LastOffset: 1, LastStableOffset: 2}})
}

func TestRepair_ACopyOfACompactedLogGetsTheTombstonesOfRecordsThatComeBack(t *testing.T) {
	leader := tombstoneHistory(t)
	purgeTombstones(leader)
	l := followerOf(leader)

	l.replaceFirstSegmentFrom(tombstoneHistory(t))
	expect.Equal(t, "latest values after the repair", latestValues(t, l.Log), map[string]string{"b": "1", "d": "1"})
}

func TestRepair_ALaterCompactionRemovesTheDeletedRecordsThatCameBack(t *testing.T) {
	l := tombstoneHistory(t)
	l.compact()
	l.setCompacted(false)
	l.replaceFirstSegmentFrom(tombstoneHistory(t))

	l.setCompacted(true)
	for range 2 {
		l.put(kv{"d", "2"})
		l.newSegment()
		l.compact()
		l.now += l.Config().DeleteRetentionMillis + 1
	}
	expect.Equal(t, "latest values", latestValues(t, l.Log), map[string]string{"b": "1", "d": "2"})
}

func TestRepair_ALogRemembersHowFarItWasCompacted(t *testing.T) {
	l := tombstoneHistory(t)
	l.compact()
	l.setCompacted(false)
	l.replaceFirstSegmentFrom(tombstoneHistory(t))

	l.reopen(true)
	offered := testkit.Must(l.ReadIntact(OffsetRange{End: 6}, 1<<20))
	expect.Equal(t, "CompactedBelow after a repair and a restart", offered.CompactedBelow, 6)
}

func TestRepair_AGapFromACompactedCopyIsNotReportedAsMissing(t *testing.T) {
	l, other := openClean(t, cleanConfig()), openClean(t, cleanConfig())
	for _, each := range []*cleanLog{l, other} {
		each.put(kv{"a", "1"})
		each.put(kv{"b", "1"})
		each.newSegment()
		each.put(kv{"b", "2"})
		each.newSegment()
	}
	other.compact()
	l.setCompacted(false)
	l.loseFirstSegment()
	request := repairFrom(other.Log)
	request.InSync = true
	request.CompactedBelow = other.KnownCompactedBelow()
	testkit.Check(t, l.Repair(request))
	wantDamaged(t, l.Log)

	aThirdCopyHasRecords := func(OffsetRange) bool { return true }
	testkit.Check(t, l.Verify(VerifyRequest{NowMillis: l.now, VerifiedBeforeMillis: math.MaxInt64,
		IsMissing: aThirdCopyHasRecords}))
	wantDamaged(t, l.Log)
}

func TestRepair_AFollowerReachesALogEndThatHasBecomeAGap(t *testing.T) {
	l, other := openClean(t, cleanConfig()), openClean(t, cleanConfig())
	for _, each := range []*cleanLog{l, other} {
		each.put(kv{"a", "1"})
		each.put(kv{"b", "1"})
	}
	other.put(kv{"b", "2"})
	l.newSegment()
	other.newSegment()
	other.compact()
	l.replaceFirstSegmentFrom(other)

	rest := testkit.Must(l.ReadAsFollower(1, l.LogEndOffset(), 1<<20, true))
	defer rest.Release()
	expect.Equal(t, "offset that a follower reaches", rest.Next, 2)
	expect.Equal(t, "it gets a placeholder", rest.IsPlaceholder, true)
}
