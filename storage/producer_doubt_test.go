package storage

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// catchUp copies the batches that a follower lacks, as its fetcher would.
func (l *cleanLog) catchUp(leader *cleanLog) {
	l.t.Helper()
	l.now = leader.now
	if start := leader.LogStartOffset(); l.LogEndOffset() < max(start, leader.DeletionsRemovedBelow()) {
		testkit.Check(l.t, l.Reset(start))
	}
	for l.LogEndOffset() < leader.LogEndOffset() {
		r, err := leader.ReadAsFollower(l.LogEndOffset(), leader.LogEndOffset(), 1<<20, true)
		testkit.Check(l.t, err)
		_, err = l.AppendAsFollower(l.now, contents(l.t, r))
		testkit.Check(l.t, err)
	}
	l.SetHighWatermark(l.LogEndOffset())
}

func (l *cleanLog) newReplica() *cleanLog {
	l.t.Helper()
	replica := openClean(l.t, l.Config())
	replica.catchUp(l)
	return replica
}

// offer appends a batch as a Produce request would. version2 selects that transaction version.
func (l *cleanLog) offer(s send, version2 bool) (AppendInfo, error) {
	l.t.Helper()
	if s.records == nil {
		s.records = []kv{{"other", "v"}}
	}
	b, err := batch.Parse(s.batch())
	testkit.Check(l.t, err)
	r := LeaderAppend{NowMillis: l.now, Batch: b}
	if s.txn {
		point, _ := l.TxnPoint(s.pid, s.epoch, s.seq)
		point.FromZero = version2
		r.Verified = &point
	}
	defer func() { l.SetHighWatermark(l.LogEndOffset()) }()
	return l.AppendAsLeader(r)
}

func (l *cleanLog) wantResult(what string, s send, want error) {
	l.t.Helper()
	if _, err := l.offer(s, false); !errors.Is(err, want) {
		l.t.Errorf("%s: got the error %v, want %v", what, err, want)
	}
}

const weekAgo = testNow - 7*24*3600*1000

// overwrittenProducer returns a log in which producer 7 has written two batches in epoch 1, from a sequence number on.
// The second was overwritten, and compacted after the producer had been idle for some time.
func overwrittenProducer(t *testing.T, sequence int32, idleMillis int64) *cleanLog {
	l := openClean(t, cleanConfig())
	l.send(send{records: []kv{{"a", "1"}}, pid: 7, epoch: 1, seq: sequence, ts: weekAgo})
	l.send(send{records: []kv{{"b", "1"}}, pid: 7, epoch: 1, seq: sequence + 1, ts: weekAgo})
	l.put(kv{"b", "2"})
	l.put(kv{"b", "3"})
	l.newSegment()
	l.now += idleMillis
	l.ExpireProducers(l.now)
	l.compact()
	return l
}

func TestProducers_a_revived_producer_may_jump_forward_once(t *testing.T) {
	for name, then := range map[string]func(*cleanLog){
		"on a new replica":  func(*cleanLog) {},
		"after its restart": func(l *cleanLog) { l.reopen(true) },
		"after its crash":   func(l *cleanLog) { l.reopen(false) },
	} {
		t.Run(name, func(t *testing.T) {
			l := overwrittenProducer(t, 5, defaultProducerExpiryMillis).newReplica()
			then(l)

			info, err := l.offer(send{records: []kv{{"a", "1"}}, pid: 7, epoch: 1, seq: 5, ts: weekAgo}, false)
			testkit.Check(t, err)
			expect.Equal(t, "a retry with old timestamps is a duplicate", info.Duplicate, true)
			l.wantResult("an older epoch", send{pid: 7, seq: 7}, ErrInvalidProducerEpoch)
			l.wantResult("a backward jump", send{pid: 7, epoch: 1, seq: 4}, ErrOutOfOrderSequence)
			l.wantResult("the first jump", send{pid: 7, epoch: 1, seq: 7}, nil)
			l.wantResult("a second jump", send{pid: 7, epoch: 1, seq: 9}, ErrOutOfOrderSequence)
		})
	}
}

func TestProducers_a_jump_may_wrap_around(t *testing.T) {
	l := overwrittenProducer(t, math.MaxInt32-1, defaultProducerExpiryMillis).newReplica()
	l.wantResult("the next batch", send{pid: 7, epoch: 1, seq: 0}, nil)
}

func TestProducers_a_log_that_has_applied_every_batch_allows_no_jump(t *testing.T) {
	l := overwrittenProducer(t, 5, 0)
	l.wantResult("a jump", send{pid: 7, epoch: 1, seq: 8}, ErrOutOfOrderSequence)
	l.reopen(true)
	l.wantResult("a jump after a restart", send{pid: 7, epoch: 1, seq: 8}, ErrOutOfOrderSequence)
}

func TestProducers_a_jump_does_not_overtake_a_rejected_batch(t *testing.T) {
	for name, reject := range map[string]func(*cleanLog){
		"by a follower": func(l *cleanLog) {
			l.RecordRejectedBatch(&batch.Header{ProducerID: 7, ProducerEpoch: 1, BaseSequence: 7})
		},
		"by the coordinator": func(l *cleanLog) { l.TxnPoint(7, 1, 7) },
		"as too large": func(l *cleanLog) {
			large := []kv{{"k", strings.Repeat("v", 2<<20)}}
			l.wantResult("a large batch", send{records: large, pid: 7, epoch: 1, seq: 7}, ErrMessageTooLarge)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := overwrittenProducer(t, 5, defaultProducerExpiryMillis).newReplica()
			reject(l)
			l.wantResult("the following batch", send{pid: 7, epoch: 1, seq: 8}, ErrOutOfOrderSequence)
			l.wantResult("the retry", send{pid: 7, epoch: 1, seq: 7}, nil)
			l.wantResult("the retry of the following batch", send{pid: 7, epoch: 1, seq: 8}, nil)
		})
	}
}

func TestProducers_a_rejected_duplicate_does_not_block_the_producer_after_its_expiry(t *testing.T) {
	l := overwrittenProducer(t, 5, defaultProducerExpiryMillis).newReplica()
	l.RecordRejectedBatch(&batch.Header{ProducerID: 7, ProducerEpoch: 1, BaseSequence: 5})
	l.ExpireProducers(l.now + defaultProducerExpiryMillis)
	l.wantResult("the next batch", send{pid: 7, epoch: 1, seq: 7}, nil)
}

func TestProducers_one_that_is_first_seen_through_a_marker(t *testing.T) {
	movedAfterTrimming := func(t *testing.T) *cleanLog {
		l := openClean(t, testConfig())
		l.send(send{records: []kv{{"a", "1"}}, pid: 7, txn: true})
		l.end(7, batch.ControlCommit)
		testkit.Check(t, l.AdvanceLogStart(1))
		return l.newReplica()
	}

	t.Run("continues in a trimmed log", func(t *testing.T) {
		l := movedAfterTrimming(t)
		l.reopen(true)
		l.TxnPoint(7, 0, 1)
		l.wantResult("an overtaking batch", send{pid: 7, seq: 2, txn: true}, ErrOutOfOrderSequence)
		l.wantResult("the next batch", send{pid: 7, seq: 1, txn: true}, nil)
		l.wantResult("a second jump", send{pid: 7, seq: 3, txn: true}, ErrOutOfOrderSequence)
	})
	t.Run("starts a new epoch at 0", func(t *testing.T) {
		l := movedAfterTrimming(t)
		l.wantResult("sequence 1", send{pid: 7, epoch: 1, seq: 1, txn: true}, ErrOutOfOrderSequence)
		_, err := appendAsLeader(l, l.now, 0, OriginCoordinator, batch.EndTxnMarker(l.now, 7, 1, batch.ControlAbort, 0))
		testkit.Check(t, err)
		l.wantResult("sequence 1 after a marker", send{pid: 7, epoch: 1, seq: 1, txn: true}, ErrOutOfOrderSequence)
	})
	t.Run("starts at 0 with transaction version 2", func(t *testing.T) {
		_, err := movedAfterTrimming(t).offer(send{pid: 7, seq: 1, txn: true}, true)
		expect.Equal(t, "sequence 1 is out of order", errors.Is(err, ErrOutOfOrderSequence), true)
	})
	t.Run("starts at 0 in a complete log", func(t *testing.T) {
		l := openClean(t, testConfig())
		l.end(7, batch.ControlAbort)
		l.wantResult("sequence 1", send{pid: 7, seq: 1, txn: true}, ErrOutOfOrderSequence)
	})
}

func TestProducers_compaction_lets_only_an_expired_producer_jump(t *testing.T) {
	writeBatch := func(l *cleanLog) { l.send(send{records: []kv{{"a", "1"}}, pid: 7}) }
	for name, c := range map[string]struct {
		write func(*cleanLog)
		next  send
	}{
		"after a batch": {writeBatch, send{pid: 7, seq: 1}},
		"after a batch that is overwritten": {
			func(l *cleanLog) { l.send(send{records: []kv{{"b", "1"}}, pid: 7}) }, send{pid: 7, seq: 1}},
		"in a new epoch":      {writeBatch, send{pid: 7, epoch: 1}},
		"after only a marker": {func(l *cleanLog) { l.end(7, batch.ControlAbort) }, send{pid: 7, txn: true}},
	} {
		t.Run(name, func(t *testing.T) {
			leader := openClean(t, cleanConfig())
			c.write(leader)
			leader.put(kv{"b", "2"})
			leader.put(kv{"b", "3"})
			leader.newSegment()
			leader.compact()
			following := c.next
			following.seq++

			live := leader.newReplica()
			live.now = testNow + defaultProducerExpiryMillis - 1
			live.wantResult("an overtaking batch", following, ErrOutOfOrderSequence)
			live.wantResult("its predecessor", c.next, nil)
			live.wantResult("its retry", following, nil)

			expired := leader.newReplica()
			expired.now = testNow + defaultProducerExpiryMillis
			expired.wantResult("a jump after the expiry", following, nil)
		})
	}
}

func TestProducers_one_without_timestamps_may_jump_in_a_compacted_log(t *testing.T) {
	leader := openClean(t, cleanConfig())
	leader.send(send{records: []kv{{"a", "1"}}, pid: 7, ts: noTimestamp})
	leader.put(kv{"b", "2"})
	leader.put(kv{"b", "3"})
	leader.newSegment()
	leader.compact()

	l := leader.newReplica()
	l.SetProducerExpiry(math.MaxInt64)
	l.wantResult("a jump", send{pid: 7, seq: 2}, nil)
}
