package object

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func inBubble(t *testing.T, cacheBlocks int64, test func(t *testing.T, k *kit)) {
	synctest.Test(t, func(t *testing.T) { test(t, newKit(t, cacheBlocks)) })
}

// The log has gaps within, between and at the ends of segments, as after compaction (KAFKA-15388), batches larger than
// a block, and timestamps in no order.
func TestReadsAndLookupsAgreeWithAModel(t *testing.T) {
	testkit.SlowInRace(t)
	inBubble(t, 8, func(t *testing.T, k *kit) {
		random, l := rand.New(rand.NewPCG(1, 2)), k.newLog()
		var all [][]byte
		var records []storage.TimestampOffset
		end := int64(0)
		for range 12 {
			base, first := end+random.Int64N(3), len(all)
			end = base
			for range 1 + random.IntN(30) {
				end += random.Int64N(2) * random.Int64N(5)
				times := []int64{end + random.Int64N(50), end + random.Int64N(50), end + random.Int64N(50)}[random.IntN(3):]
				all = append(all, batchAt(end, 1<<random.IntN(16), times...))
				for _, at := range times {
					records = append(records, storage.TimestampOffset{Offset: end, TimestampMillis: at, LeaderEpoch: 3})
					end++
				}
			}
			end += random.Int64N(3)
			k.add(l, base, end, all[first:])
		}

		for range 2000 {
			q := Request{Offset: random.Int64N(end + 2), UpTo: random.Int64N(3 * end), MaxBytes: 1 << random.IntN(20),
				AtLeastOne: random.IntN(2) == 0, Enough: random.Int64N(2) * random.Int64N(end)}
			checkRead(t, all, q, testkit.Must(k.readWait(l, q)))

			at, want := random.Int64N(end+60), noRecord
			if i := slices.IndexFunc(records, func(r storage.TimestampOffset) bool {
				return r.Offset >= q.Offset && r.TimestampMillis >= at
			}); i >= 0 {
				want = records[i]
			}
			got, err := await(l, func() (storage.TimestampOffset, error) { return k.OffsetForTimestamp(l, at, q.Offset) })
			if err != nil || got != want {
				t.Fatalf("record for timestamp %d from offset %d: got %+v and the error %v, want %+v", at, q.Offset, got, err, want)
			}
		}
	})
}

// checkRead checks that a result is a prefix of what the request allows, and is empty only if that is.
func checkRead(t *testing.T, all [][]byte, q Request, r Result) {
	t.Helper()
	var allowed []byte
	exhausted, next := q.Offset < q.UpTo, map[int64]int64{0: q.Offset}
	for _, b := range all {
		h := testkit.Must(batch.ParseHeader(b))
		if h.NextOffset() <= q.Offset {
			continue
		}
		exhausted = false
		overLimit := int64(len(allowed)+len(b)) > q.MaxBytes
		mayExceedLimit := q.AtLeastOne && len(allowed) == 0
		if h.NextOffset() > q.UpTo || (overLimit && !mayExceedLimit) {
			break
		}
		allowed = append(allowed, b...)
		next[int64(len(allowed))] = h.NextOffset()
		if q.Enough > 0 && h.NextOffset() > q.Enough {
			break
		}
	}

	got := bytesOf(r)
	if !bytes.HasPrefix(allowed, got) {
		t.Fatalf("records of %+v: got %d bytes, want a prefix of the %d that are allowed", q, len(got), len(allowed))
	}
	if len(got) == 0 && len(allowed) > 0 {
		t.Fatalf("records of %+v: got none, want some of the %d bytes that are allowed", q, len(allowed))
	}
	of := fmt.Sprintf(" of %+v", q)
	expect.RequireEqual(t, "Exhausted"+of, r.Exhausted, exhausted)
	expect.RequireEqual(t, "size"+of, r.Records.Bytes, int64(len(got)))
	expect.RequireEqual(t, "next offset"+of, r.Records.Next, next[r.Records.Bytes])
}

// KAFKA-16780, KAFKA-17801: a read needs no other segment to know its aborted transactions.
func TestAbortedTransactionsComeFromTheSegmentItself(t *testing.T) {
	inBubble(t, 64, func(t *testing.T, k *kit) {
		var aborted []storage.AbortedTxn
		for id := range int64(3000) { // more than the first request for the index gets
			aborted = append(aborted, storage.AbortedTxn{ProducerID: id, FirstOffset: 2, LastOffset: 100 + id})
		}
		early := storage.AbortedTxn{ProducerID: -5, FirstOffset: 0, LastOffset: 1}
		l := k.newLog()
		k.add(l, 0, 3, [][]byte{batchAt(0, 1, 1), batchAt(1, 1, 1), batchAt(2, 1, 1)},
			append([]storage.AbortedTxn{early}, aborted...)...)
		l.Segments = append(l.Segments, metadata.RemoteSegment{Base: 3, End: 5000, Bytes: 100, ObjectBytes: 200}) // missing
		for offset, want := range [][]storage.AbortedTxn{{early}, {early}, aborted} {
			r := testkit.Must(k.readWait(l, Request{Offset: int64(offset), UpTo: 9, AtLeastOne: true, Aborted: true}))
			expect.Equal(t, fmt.Sprint("aborted transactions at offset ", offset), r.Aborted, want)
		}
	})
}

func TestFirstRecordTakesTwoRoundTripsAndLittleReadAhead(t *testing.T) {
	inBubble(t, 32, func(t *testing.T, k *kit) {
		l, began := k.fullLog(4), time.Now()
		testkit.Must(k.readWait(l, from(70)))
		expect.Equal(t, "time until the first record", time.Since(began), 2*roundTrip)

		time.Sleep(time.Second)
		synctest.Wait()
		expect.Equal(t, "requests, for the index and two blocks", k.store.gets, 3)
	})
}

func TestReadAheadKeepsTheStoreBusyAndDownloadsNothingTwice(t *testing.T) {
	inBubble(t, 32, func(t *testing.T, k *kit) {
		const segments = 40
		// Several downloads end at the same virtual instant. How far the reader reads ahead depends on how many of them
		// have been recorded, which would otherwise be up to the scheduler.
		k.beforeRead = synctest.Wait
		l, began := k.fullLog(segments), time.Now()
		end := k.drain(l)
		perTrip := 8 * segments / float64(time.Since(began)/roundTrip)
		expect.Equal(t, "end offset", end, 64*segments)
		expect.Equal(t, "requests", k.store.gets, 9*segments)
		if perTrip < 7.5 {
			t.Errorf("blocks per round trip: got %.1f, want at least 7.5", perTrip)
		}
		if limit := 2 * defaults.Downloads; k.store.parallel > limit { // indexes have a limit of their own
			t.Errorf("concurrent requests: got %d, want at most %d", k.store.parallel, limit)
		}
	})
}

// Aiven's plug-in, issues 404 and 483: a download must outlive the fetch that started it.
func TestConsumerMakesProgressIfTheStoreIsSlowerThanItsFetches(t *testing.T) {
	inBubble(t, 32, func(t *testing.T, k *kit) {
		k.store.delay = 2 * time.Second
		l, offset := k.fullLog(1), int64(0)
		for fetches := 0; offset < 64; fetches++ {
			if r, err := k.Read(l, from(offset)); err == nil {
				offset = r.Records.Next
			} else if fetches > 100 {
				t.Fatalf("fetch %d, at offset %d: got %v, want the log read within 100 fetches", fetches, offset, err)
			} else {
				time.Sleep(500 * time.Millisecond)
			}
		}
		expect.Equal(t, "requests", k.store.gets, 9)
	})
}

func TestMoreReadersThanTheCacheAndTheQueueHoldAllFinishWithinTheLimit(t *testing.T) {
	inBubble(t, 8, func(t *testing.T, k *kit) {
		const readers = 40
		s := defaults
		s.MaxQueued = 5
		k.Configure(s)
		var all sync.WaitGroup
		for range readers {
			l := k.fullLog(1)
			all.Go(func() { k.drain(l) })
		}
		done := make(chan struct{})
		go func() { all.Wait(); close(done) }()

		for running := true; running; {
			stats := k.Stats(&metadata.Image{})
			if stats.CacheBytes > 8*testBlock {
				t.Errorf("cached bytes: got %d, want at most %d", stats.CacheBytes, 8*testBlock)
			}
			if stats.Queued > 5 {
				t.Errorf("queued downloads: got %d, want at most 5", stats.Queued)
			}
			select {
			case <-done:
				running = false
			case <-time.After(roundTrip / 3):
			}
		}

		if blocks := k.Stats(&metadata.Image{}).DownloadedBytes / testBlock; blocks > 8*readers*5/4 {
			t.Errorf("downloaded blocks: got %d, want at most a quarter more than the %d that were read", blocks, 8*readers)
		}

		time.Sleep(2*maxIdle + time.Second)
		expect.Equal(t, "bytes in an idle cache", k.Stats(&metadata.Image{}).CacheBytes, 0)
	})
}

func TestAbandonedDownloadsAndOversizedBatchesDoNotBlockTheCache(t *testing.T) {
	inBubble(t, 4, func(t *testing.T, k *kit) {
		for range 3 {
			testkit.Must(k.readWait(k.fullLog(1), from(0)))
		}
		l := k.newLog()
		k.add(l, 0, 2, [][]byte{batchAt(0, 10*testBlock, 1), batchAt(1, 10*testBlock, 1)})
		began := time.Now()
		expect.Equal(t, "end offset", k.drain(l), 2)
		if took := time.Since(began); took > 2*demandGrace {
			t.Errorf("time to read the oversized batches: got %v, want at most %v", took, 2*demandGrace)
		}
	})
}

func TestFailuresAreErrorsUntilTheStoreRecovers(t *testing.T) {
	flip := func(at func(size int) int) func(*kit, string, []byte) {
		return func(k *kit, key string, data []byte) {
			data[at(len(data))] ^= 1
			testkit.Check(t, k.store.Put(k.t.Context(), key, data))
		}
	}
	for name, c := range map[string]struct {
		damage     func(k *kit, key string, data []byte)
		unreadable int
	}{
		"missing":       {func(k *kit, key string, _ []byte) { _ = k.store.Delete(k.t.Context(), key) }, 1},
		"truncated":     {func(k *kit, key string, b []byte) { _ = k.store.Put(k.t.Context(), key, b[:99]) }, 1},
		"base offset":   {flip(func(int) int { return 7 }), 1},
		"index":         {flip(func(size int) int { return size - 40 }), 1},
		"store is down": {func(k *kit, _ string, _ []byte) { k.store.err = errors.New("503") }, 0},
		"store hangs":   {func(k *kit, _ string, _ []byte) { k.store.delay = time.Hour }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 32, func(t *testing.T, k *kit) {
				l := k.fullLog(1)
				key := keyOf(l, l.Segments[0])
				intact := testkit.Must(k.store.Get(t.Context(), key, 1<<30))
				c.damage(k, key, slices.Clone(intact))

				for range 50 {
					_, err := k.readWait(l, from(0))
					expect.RequireErrorIs(t, "read", err, ErrUnavailable)
				}
				_, err := k.OffsetForTimestamp(l, 0, 0)
				expect.ErrorIs(t, "lookup of a timestamp", err, ErrUnavailable)
				if k.store.gets > 2 {
					t.Errorf("requests for 50 reads: got %d, want at most 2", k.store.gets)
				}
				expect.Equal(t, "unreadable objects", len(k.stats.Unreadable), c.unreadable)

				k.store.set(func() { k.store.err, k.store.delay = nil, roundTrip })
				testkit.Check(t, k.store.Put(t.Context(), key, intact))
				time.Sleep(failureBackoff)
				expect.Equal(t, "end offset after the repair", k.drain(l), 64)
				expect.Equal(t, "unreadable objects after the repair", k.stats.Unreadable, nil, cmpopts.EquateEmpty())
			})
		})
	}
}

func TestAFailureOfTheStoreIsReportedUntilAReadSucceedsOrAMinuteHasPassed(t *testing.T) {
	inBubble(t, 32, func(t *testing.T, k *kit) {
		l := k.fullLog(1)
		want := func(when string, failing bool) {
			t.Helper()
			if err := k.Stats(&metadata.Image{}).Err; (err != nil) != failing {
				t.Errorf("error in the statistics %s: got %v, want a failure: %t", when, err, failing)
			}
		}
		k.store.set(func() { k.store.err = errors.New("403") })
		_, _ = k.readWait(l, from(0))
		want("after a failure", true)
		time.Sleep(failureLifetime)
		want("a minute later", false)
		_, _ = k.readWait(l, from(0))
		want("after another failure", true)
		k.store.set(func() { k.store.err = nil })
		time.Sleep(failureBackoff)
		k.drain(l)
		want("after a success", false)
	})
}

func TestFailedReadAheadIsRepeatedWithoutAnError(t *testing.T) {
	inBubble(t, 32, func(t *testing.T, k *kit) {
		l := k.fullLog(1)
		testkit.Must(await(l, func() (storage.TimestampOffset, error) { return k.OffsetForTimestamp(l, 0, 0) }))
		k.store.set(func() { k.store.err = errors.New("503") })
		testkit.Must(k.Read(l, from(0)))
		time.Sleep(2 * roundTrip)
		k.store.set(func() { k.store.err = nil })
		expect.Equal(t, "end offset", k.drain(l), 64)
		expect.Equal(t, "failed requests", k.Stats(&metadata.Image{}).Errors, 1)
	})
}

func TestTheFetchQuotaThrottlesAllButUnmeteredReads(t *testing.T) {
	inBubble(t, 32, func(t *testing.T, k *kit) {
		s := defaults
		s.BytesPerSecond = testBlock
		k.Configure(s)
		l, began := k.fullLog(10), time.Now()
		k.drain(l)
		if took := time.Since(began); took < 65*time.Second || took > 85*time.Second {
			t.Errorf("time to read 80 seconds' worth of records: got %v, want 65s to 85s", took)
		}

		s.BytesPerSecond = 1
		k.Configure(s)
		_, err := k.Read(l, from(0))
		expect.ErrorIs(t, "read beyond the quota", err, ErrThrottled)

		q := from(0)
		q.Unmetered = true
		began = time.Now()
		if r := testkit.Must(k.readWait(l, q)); r.Records.Bytes == 0 {
			t.Error("unmetered read: got 0 bytes, want records")
		}
		if took := time.Since(began); took > 2*roundTrip {
			t.Errorf("time for an unmetered read: got %v, want at most %v", took, 2*roundTrip)
		}
	})
}

func TestCloseEndsDownloadsAndWaits(t *testing.T) {
	inBubble(t, 32, func(t *testing.T, k *kit) {
		k.store.delay = time.Hour
		var all sync.WaitGroup
		for range 20 {
			l := k.fullLog(1)
			all.Go(func() {
				_, err := k.readWait(l, from(0))
				expect.ErrorIs(t, "read that waits during Close", err, storage.ErrClosed)
			})
		}
		synctest.Wait()

		began := time.Now()
		k.Close()
		all.Wait()
		expect.Equal(t, "time for Close", time.Since(began), 0)
	})
}
