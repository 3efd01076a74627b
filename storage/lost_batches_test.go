package storage

import (
	"math"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// shortenedLog is the only copy of a log, which has lost the second of its two batches while it was closed.
type shortenedLog struct {
	*Log
	t       *testing.T
	options OpenOptions
	// content is the segment's file from before the loss.
	content []byte
}

var lostOffset = OffsetRange{Start: 1, End: 2}

func newShortenedLog(t *testing.T, kept, lost produce) *shortenedLog {
	t.Helper()
	fsys := testDirFS(t)
	s := &shortenedLog{t: t, options: OpenOptions{OnlyCopy: true, CleanShutdown: true, RecoveryPoint: 2}}
	s.Log = openTest(t, fsys, DefaultLogConfig(), OpenOptions{})
	mustAppend(t, s.Log, kept)
	mustAppend(t, s.Log, lost)

	s.restart(func(path string) {
		s.content = slurp(t, fsys, path)
		spit(t, fsys, path, s.content[:len(kept.batch())])
	})
	wantDamaged(t, s.Log, lostOffset)
	return s
}

// restart calls change with the first segment's file while the log is closed. The recorded losses stay.
func (s *shortenedLog) restart(change func(path string)) {
	losses := s.Integrity().Losses()
	testkit.Check(s.t, s.Close(testNow))
	change(files(s.t, s.fs, suffixLog)[0])
	s.Log = openTest(s.t, s.fs, DefaultLogConfig(), s.options)
	s.Integrity().SetLosses(losses)
}

func (s *shortenedLog) recordLoss() { s.Integrity().SetLosses([]Loss{{OffsetRange: lostOffset}}) }

func (s *shortenedLog) wantRejected(what string, p produce, want error) {
	s.t.Helper()
	end := s.LogEndOffset()
	_, err := appendAsLeader(s.Log, testNow, 0, OriginClient, p.batch())
	expect.ErrorIs(s.t, what, err, want)
	expect.Equal(s.t, "log end offset after "+what, s.LogEndOffset(), end)
}

func TestRetry_of_a_lost_batch_is_neither_acknowledged_nor_appended(t *testing.T) {
	for name, c := range map[string]struct{ kept, lost produce }{
		"idempotent":                {idem(7, 0, 0, 1), idem(7, 0, 1, 1)},
		"the producer's first":      {idem(8, 0, 0, 1), idem(7, 0, 0, 1)},
		"the first of an epoch":     {idem(7, 0, 0, 1), idem(7, 1, 0, 1)},
		"transactional":             {txn(7, 0, 0), txn(7, 0, 1)},
		"the transaction's opening": {idem(8, 0, 0, 1), txn(7, 0, 0)},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShortenedLog(t, c.kept, c.lost)
			s.wantRejected("the retry while a repair is possible", c.lost, ErrDamaged)

			s.Integrity().SetWithoutCopy(OffsetSetOf(lostOffset))
			s.wantRejected("the retry once no copy has the batch", c.lost, ErrBatchLost)
			header := headersOf(t, c.lost.batch())[0]
			expect.Equal(t, "the retry has to wait for a repair", s.MayMissBatchesOf(&header), false)

			s.recordLoss()
			s.restart(func(string) {})
			s.wantRejected("the retry within a recorded loss", c.lost, ErrBatchLost)

			testkit.Check(t, s.GiveUp(OffsetSetOf(lostOffset), testNow))
			wantDamaged(t, s.Log)
			s.wantRejected("the retry after the rebuild of the producer state", c.lost, ErrBatchLost)
			s.restart(func(string) {})
			s.wantRejected("the retry after another restart", c.lost, ErrBatchLost)

			next := c.lost
			next.seq++
			expect.Equal(t, "offset of the producer's next batch", mustAppend(t, s.Log, next).FirstOffset, 2)
		})
	}
}

func TestRetry_beside_a_loss_is_acknowledged(t *testing.T) {
	kept := idem(7, 0, 0, 1)
	s := newShortenedLog(t, kept, idem(7, 0, 1, 1))
	expect.Equal(t, "the retry beside the hole is a duplicate", mustAppend(t, s.Log, kept).Duplicate, true)
	s.recordLoss()
	expect.Equal(t, "the retry beside the loss is a duplicate", mustAppend(t, s.Log, kept).Duplicate, true)
}

func TestRetry_is_acknowledged_once_its_lost_batch_is_back(t *testing.T) {
	lost := idem(7, 0, 1, 1)
	s := newShortenedLog(t, idem(7, 0, 0, 1), lost)
	s.recordLoss()
	s.restart(func(path string) { spit(t, s.fs, path, s.content) })

	info := mustAppend(t, s.Log, lost)
	expect.Equal(t, "the retry is a duplicate", info.Duplicate, true)
	expect.Equal(t, "its offset", info.FirstOffset, 1)
}

func TestRetry_below_the_log_start_is_acknowledged_unless_its_batch_was_lost(t *testing.T) {
	kept, lost := idem(7, 0, 0, 1), idem(7, 0, 1, 1)
	s := newShortenedLog(t, kept, lost)
	s.recordLoss()
	later := testNow + 1e12
	testkit.Must(appendAsLeader(s.Log, later, 0, OriginClient, produce{n: 1, ts: later}.batch()))
	mustRetain(t, s.Log, later, 3)
	expect.RequireEqual(t, "log start offset", s.LogStartOffset(), 2)

	expect.Equal(t, "the retry of the expired batch is a duplicate", mustAppend(t, s.Log, kept).Duplicate, true)
	s.wantRejected("the retry of the lost batch", lost, ErrBatchLost)
}

func TestOtherRecords_with_the_sequence_of_a_lost_batch_need_a_new_epoch(t *testing.T) {
	s := newShortenedLog(t, idem(7, 0, 0, 1), idem(7, 0, 1, 1))
	s.recordLoss()

	other := idem(7, 0, 1, 1)
	other.ts = testNow + 1
	s.wantRejected("other records with the same sequence", other, ErrOutOfOrderSequence)
	other.epoch, other.seq = 1, 0
	expect.Equal(t, "their offset in a new epoch", mustAppend(t, s.Log, other).FirstOffset, 2)
}

// followerOfLoss returns a replica that has copied the first batch, and a placeholder for the lost one.
func followerOfLoss(t *testing.T, kept, lost produce) *shortenedLog {
	leader := newShortenedLog(t, kept, lost)
	follower := &shortenedLog{t: t, Log: openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})}
	mustAppend(t, follower.Log, kept)
	follower.Integrity().SetLosses(leader.DescribeLosses([]OffsetRange{lostOffset}, false))
	testkit.Must(follower.AppendAsFollower(testNow, testkit.Must(leader.Placeholder(lostOffset.Start).Copy())))
	return follower
}

func TestRetry_of_a_lost_batch_fails_on_a_replica_that_never_had_it(t *testing.T) {
	for name, c := range map[string]struct{ kept, lost produce }{
		"idempotent":           {idem(7, 0, 0, 1), idem(7, 0, 1, 1)},
		"the producer's first": {idem(8, 0, 0, 1), idem(7, 0, 0, 1)},
		"transactional":        {txn(7, 0, 0), txn(7, 0, 1)},
	} {
		t.Run(name, func(t *testing.T) {
			s := followerOfLoss(t, c.kept, c.lost)
			s.wantRejected("the retry", c.lost, ErrBatchLost)

			s.Integrity().SetLosses(s.DescribeLosses([]OffsetRange{lostOffset}, true))
			s.wantRejected("the retry after this replica has replaced the loss", c.lost, ErrBatchLost)

			next := c.lost
			next.epoch, next.seq = 1, 0
			expect.Equal(t, "offset of the next epoch's batch", mustAppend(t, s.Log, next).FirstOffset, 2)
			s.wantRejected("the retry after that", c.lost, ErrInvalidProducerEpoch)
		})
	}
}

func TestA_recorded_batch_does_not_stop_sequence_numbers_that_wrap_around(t *testing.T) {
	s := followerOfLoss(t, idem(8, 0, 0, 1), idem(7, 0, 0, 1))
	for before := int32(dedupWindow - 1); before >= 0; before-- {
		mustAppend(t, s.Log, idem(7, 0, math.MaxInt32-before, 1))
	}
	expect.Equal(t, "offset of sequence 0", mustAppend(t, s.Log, idem(7, 0, 0, 1)).FirstOffset, 2+dedupWindow)
}

func TestDescribeLosses_lists_only_the_newest_batches_within_the_offsets(t *testing.T) {
	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	for id := range int64(MaxLostBatches + 2) {
		mustAppend(t, l, idem(id+1, 0, 0, 1))
	}
	batches := l.DescribeLosses([]OffsetRange{{End: MaxLostBatches + 1}}, false)[0].Batches
	expect.RequireEqual(t, "listed batches", len(batches), MaxLostBatches)
	expect.Equal(t, "offset of the first", batches[0].LastOffset, 1)
}

func TestIsGap_is_false_for_damaged_and_lost_offsets(t *testing.T) {
	s := newShortenedLog(t, idem(7, 0, 0, 1), idem(7, 0, 1, 1))
	expect.Equal(t, "the hole is a gap", testkit.Must(s.IsGap(lostOffset)), false)
	s.recordLoss()
	testkit.Check(t, s.GiveUp(OffsetSetOf(lostOffset), testNow))
	expect.Equal(t, "the loss is a gap", testkit.Must(s.IsGap(lostOffset)), false)
}
