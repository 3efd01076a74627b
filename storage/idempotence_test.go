package storage

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// idem returns a batch of an idempotent producer.
func idem(pid int64, epoch int16, seq int32, n int) produce {
	return produce{producer: true, pid: pid, epoch: epoch, seq: seq, n: n, size: 50}
}

// restarts are the situations after which a log must know the same producers as before.
var restarts = []struct {
	name string
	fn   func(testing.TB, *Log) *Log
}{
	{"without a restart", func(_ testing.TB, l *Log) *Log { return l }},
	{"after a clean stop", reopenClean},
	{"after a crash", reopenCrashed},
	{"after a crash with all synced", func(t testing.TB, l *Log) *Log {
		testkit.Check(t, l.Sync())
		return reopenCrashed(t, l)
	}},
	{"on a follower that read the log", func(t testing.TB, l *Log) *Log {
		f := openTest(t, testDirFS(t), l.Config(), OpenOptions{})
		for at := int64(0); at < l.LogEndOffset(); {
			r, err := l.Read(at, l.LogEndOffset(), 700, true)
			testkit.Check(t, err)
			at = r.Next
			if _, err := f.AppendAsFollower(testNow, contents(t, r)); err != nil {
				t.Fatal(err)
			}
		}
		return f
	}},
}

// The last five batches of a producer are recognized as duplicates, also after a restart (IDEM-03, IDEM-05, IDEM-10,
// IDEM-14).
func TestIdempotence_IDEM_03_05_10_14_window_of_five_survives(t *testing.T) {
	for _, r := range restarts {
		t.Run(r.name, func(t *testing.T) {
			l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
			var infos []AppendInfo
			for i := range 8 { // enough for several segments
				infos = append(infos, mustAppend(t, l, produce{producer: true, pid: 7, epoch: 1, seq: int32(i * 3), n: 3,
					size: 400, ts: testNow + int64(i)}))
				mustAppend(t, l, produce{size: 100})
			}
			l = r.fn(t, l)

			size := l.Size()
			for i := 3; i < 8; i++ {
				info, err := appendAsLeader(l, testNow+99, 0, OriginClient, produce{producer: true, pid: 7, epoch: 1,
					seq: int32(i * 3), n: 3, size: 400}.batch())
				retry := fmt.Sprintf("the retry of batch %d", i)
				expect.RequireNoError(t, retry, err)
				expect.RequireEqual(t, retry+" is a duplicate", info.Duplicate, true)
				expect.Equal(t, "first offset of "+retry, info.FirstOffset, infos[i].FirstOffset)
				expect.Equal(t, "last offset of "+retry, info.LastOffset, infos[i].LastOffset)
				expect.Equal(t, "timestamp of "+retry, info.LogAppendTimeMillis, testNow+int64(i))
			}
			expect.RequireEqual(t, "size of the log after the retries", l.Size(), size)

			_, err := appendAsLeader(l, testNow, 0, OriginClient, produce{producer: true, pid: 7, epoch: 1, seq: 6, n: 3,
				size: 400}.batch())
			expect.RequireErrorIs(t, "retry of a batch from before the window", err, ErrOutOfOrderSequence)
			// A batch that overlaps a known one but isn't the same isn't a duplicate.
			_, err = appendAsLeader(l, testNow, 0, OriginClient, idem(7, 1, 21, 2).batch())
			expect.RequireErrorIs(t, "another batch with a known first sequence", err, ErrOutOfOrderSequence)
			expect.Equal(t, "the next batch is a duplicate", mustAppend(t, l, idem(7, 1, 24, 1)).Duplicate, false)
		})
	}
}

func TestIdempotence_accepts_only_the_next_sequence_and_no_lower_epoch(t *testing.T) {
	type step struct {
		p    produce
		want error
	}
	for _, c := range []struct {
		name  string
		steps []step
	}{
		{"IDEM_04 the next sequence is last+1", []step{{idem(1, 0, 0, 2), nil}, {idem(1, 0, 3, 1), ErrOutOfOrderSequence},
			{idem(1, 0, 2, 1), nil}}},
		{"IDEM_04 sequences wrap to 0", []step{{idem(1, 0, math.MaxInt32-1, 2), nil}, {idem(1, 0, 0, 1), nil},
			{idem(1, 0, 1, 1), nil}}},
		{"IDEM_04 a batch may wrap inside", []step{{idem(1, 0, math.MaxInt32-1, 4), nil}, {idem(1, 0, 2, 1), nil},
			{idem(1, 0, 4, 1), ErrOutOfOrderSequence}}},
		{"IDEM_06 a higher epoch starts at 0", []step{{idem(1, 0, 0, 1), nil}, {idem(1, 1, 1, 1), ErrOutOfOrderSequence},
			{idem(1, 1, 0, 1), nil}}},
		{"IDEM_07 any first sequence without state", []step{{idem(1, 5, 77, 1), nil}, {idem(1, 5, 78, 1), nil}}},
		{"IDEM_09 a lower epoch", []step{{idem(1, 4, 0, 1), nil}, {idem(1, 3, 1, 1), ErrInvalidProducerEpoch}}},
		{"IDEM_03 the epoch counts",
			[]step{{idem(1, 0, 0, 1), nil}, {idem(1, 1, 0, 1), nil}, {idem(1, 0, 0, 1), ErrInvalidProducerEpoch}}},
		{"producers are independent", []step{{idem(1, 0, 0, 1), nil}, {idem(2, 0, 0, 1), nil}, {idem(1, 0, 1, 1), nil}}},
		{"PROD_09 a producer id without sequence", []step{{idem(1, 0, -1, 1), ErrInvalidRecord}}},
	} {
		for _, r := range restarts {
			t.Run(c.name+"/"+r.name, func(t *testing.T) {
				l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
				for i, s := range c.steps {
					if i == len(c.steps)-1 {
						l = r.fn(t, l)
					}
					end := l.LogEndOffset()
					info, err := appendAsLeader(l, testNow, 0, OriginClient, s.p.batch())
					what := fmt.Sprintf("append %d", i)
					expect.RequireErrorIs(t, what, err, s.want)
					if err == nil {
						expect.RequireEqual(t, what+" is a duplicate", info.Duplicate, false)
						expect.RequireEqual(t, "first offset of "+what, info.FirstOffset, end)
						continue
					}

					var rejected *AppendError
					if !errors.As(err, &rejected) {
						t.Fatalf("type of the error of %s: got %T, want *AppendError", what, err)
					}
					expect.RequireEqual(t, "log start offset in the error of "+what, rejected.LogStartOffset, 0)
					expect.RequireEqual(t, "log end offset after the rejected "+what, l.LogEndOffset(), end)
				}
			})
		}
	}
}

func TestIdempotence_IDEM_11_12_expiry_is_by_idle_time_not_by_deletion(t *testing.T) {
	cfg := testConfig()
	cfg.RetentionMillis = 1000
	l := openTest(t, testDirFS(t), cfg, OpenOptions{ProducerExpiryMillis: 5000})
	old := idem(1, 0, 0, 1)
	old.ts = testNow - 10*24*3600*1000 // clients choose the timestamps, so an old one doesn't make the producer idle
	mustAppend(t, l, old)
	expect.RequireEqual(t, "deleted segments", mustRetain(t, l, testNow+2000, l.LogEndOffset()), 1)

	l.ExpireProducers(testNow + 4999)
	expect.RequireEqual(t, "producers just before the expiry", len(l.Producers()), 1)
	_, err := appendAsLeader(l, testNow+4999, 0, OriginClient, idem(1, 0, 5, 1).batch())
	expect.RequireErrorIs(t, "append with a gap in the sequence, just before the expiry", err, ErrOutOfOrderSequence)

	l.ExpireProducers(testNow + 5000)
	expect.Equal(t, "producers at the expiry", len(l.Producers()), 0)
}

// Some clients use a new producer ID for each record. None of them is rejected, and each may repeat what it has sent in
// the last minutes.
func TestIdempotence_IDEM_11_many_producers_evict_the_longest_idle(t *testing.T) {
	const most = 10
	for _, r := range restarts {
		t.Run(r.name, func(t *testing.T) {
			l := openTest(t, testDirFS(t), testConfig(), OpenOptions{MaxProducers: most})
			now, next := testNow, int64(0)
			send := func(pid int64) AppendInfo {
				t.Helper()
				info, err := appendAsLeader(l, now, 0, OriginClient, idem(pid, 0, 0, 1).batch())
				if err != nil {
					t.Fatalf("append by producer %d: %v", pid, err)
				}
				return info
			}

			for ; next < 5*most; next++ {
				send(next)
			}
			l = r.fn(t, l)
			l.producers.maxProducers = most
			for pid := range next {
				expect.RequireEqual(t, fmt.Sprintf("the retry of producer %d is a duplicate", pid), send(pid).Duplicate, true)
			}

			now += retryMillis
			for range 5 * most {
				send(next)
				next++
			}
			expect.Equal(t, "producers, of which only the recent ones should be left", len(l.Producers()), 5*most)

			for range 10 * hardLimitFactor * most {
				send(next)
				next++
			}
			expect.Equal(t, "producers at the hard limit", len(l.Producers()), hardLimitFactor*most)
			expect.Equal(t, "the retry of the oldest remaining producer is a duplicate",
				send(next-hardLimitFactor*most).Duplicate, true)

			now += retryMillis
			l.ExpireProducers(now)
			expect.Equal(t, "producers once all are idle", len(l.Producers()), most)
		})
	}
}

func TestProducerSnapshot_reads_what_Kafka_writes(t *testing.T) {
	// One entry in the layout of Kafka's ProducerStateManager.writeSnapshot.
	var kafka producerState
	kafka.producers = map[int64]*producer{4: {id: 4, epoch: 2, coordinatorEpoch: 3, lastTimestamp: 99, txnFirstOffset: 10,
		batches: []batchMetadata{{lastOffset: 12, lastSequence: 6, delta: 2, timestamp: 99}}}}
	kafka.open = []openTxn{{producerID: 4, first: 10, last: -1}}
	b := kafka.encode()
	expect.RequireEqual(t, "size of the snapshot", len(b), 2+4+4+46)

	var s producerState
	testkit.Check(t, s.decode(b, 13, testNow))
	p := s.producers[4]
	expect.Equal(t, "producer epoch", p.epoch, 2)
	expect.Equal(t, "coordinator epoch", p.coordinatorEpoch, 3)
	expect.Equal(t, "first unstable offset", s.firstUnstable.Load(), 10)
	expect.RequireEqual(t, "cached batches", len(p.batches), 1)
	expect.Equal(t, "first sequence", p.batches[0].firstSequence(), 4)

	for i := range b {
		bad := append([]byte(nil), b...)
		bad[i] ^= 0x40
		expect.RequireErrorIs(t, fmt.Sprintf("decoding with byte %d corrupt", i),
			new(producerState).decode(bad, 13, testNow), errBadSnapshot)
	}
}
