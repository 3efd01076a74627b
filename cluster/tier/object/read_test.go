package object

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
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
				t.Fatalf("time %d from offset %d: got %+v, %v, want %+v", at, q.Offset, got, err, want)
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
		if h.NextOffset() > q.UpTo || int64(len(allowed)+len(b)) > q.MaxBytes && (len(allowed) > 0 || !q.AtLeastOne) {
			break
		}
		allowed = append(allowed, b...)
		next[int64(len(allowed))] = h.NextOffset()
		if q.Enough > 0 && h.NextOffset() > q.Enough {
			break
		}
	}
	got := bytesOf(r)
	if !bytes.HasPrefix(allowed, got) || len(got) == 0 && len(allowed) > 0 || r.Exhausted != exhausted ||
		r.Records.Bytes != int64(len(got)) || r.Records.Next != next[r.Records.Bytes] {
		t.Fatalf("%+v: %d of %d bytes, next %d, exhausted %t", q, len(got), len(allowed), r.Records.Next, r.Exhausted)
	}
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
			if !slices.Equal(r.Aborted, want) {
				t.Errorf("offset %d: %d aborted transactions, want %d", offset, len(r.Aborted), len(want))
			}
		}
	})
}

func TestFirstRecordTakesTwoRoundTripsAndLittleReadAhead(t *testing.T) {
	inBubble(t, 32, func(t *testing.T, k *kit) {
		l, began := k.fullLog(4), time.Now()
		testkit.Must(k.readWait(l, from(70)))
		if took := time.Since(began); took != 2*roundTrip {
			t.Errorf("took %v", took)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if k.store.gets != 3 {
			t.Errorf("%d requests, want the index and two blocks", k.store.gets)
		}
	})
}

func TestReadAheadKeepsTheStoreBusyAndDownloadsNothingTwice(t *testing.T) {
	inBubble(t, 32, func(t *testing.T, k *kit) {
		const segments = 40
		l, began := k.fullLog(segments), time.Now()
		end := k.drain(l)
		perTrip := 8 * segments / float64(time.Since(began)/roundTrip)
		if end != 64*segments || perTrip < 7.5 || k.store.gets != 9*segments ||
			k.store.parallel > 2*defaults.Downloads { // indexes have a limit of their own
			t.Errorf("read to %d: %.1f blocks per round trip, %d requests, %d at a time", end, perTrip, k.store.gets,
				k.store.parallel)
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
				t.Fatalf("at offset %d: %v", offset, err)
			} else {
				time.Sleep(500 * time.Millisecond)
			}
		}
		if k.store.gets != 9 {
			t.Errorf("%d requests", k.store.gets)
		}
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
			if s := k.Stats(&metadata.Image{}); s.CacheBytes > 8*testBlock || s.Queued > 5 {
				t.Errorf("%+v", s)
			}
			select {
			case <-done:
				running = false
			case <-time.After(roundTrip / 3):
			}
		}
		if blocks := k.Stats(&metadata.Image{}).DownloadedBytes / testBlock; blocks > 8*readers*5/4 {
			t.Errorf("%d blocks were downloaded to read %d", blocks, 8*readers)
		}
		time.Sleep(2*maxIdle + time.Second)
		if s := k.Stats(&metadata.Image{}); s.CacheBytes != 0 {
			t.Errorf("an idle cache has %d bytes", s.CacheBytes)
		}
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
		if end := k.drain(l); end != 2 || time.Since(began) > 2*demandGrace {
			t.Errorf("read to %d in %v", end, time.Since(began))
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
					if _, err := k.readWait(l, from(0)); !errors.Is(err, ErrUnavailable) {
						t.Fatalf("read: %v", err)
					}
				}
				_, err := k.OffsetForTimestamp(l, 0, 0)
				if !errors.Is(err, ErrUnavailable) || k.store.gets > 2 || len(k.stats.Unreadable) != c.unreadable {
					t.Errorf("lookup: %v, after %d requests, with %v", err, k.store.gets, k.stats.Unreadable)
				}
				k.store.set(func() { k.store.err, k.store.delay = nil, roundTrip })
				testkit.Check(t, k.store.Put(t.Context(), key, intact))
				time.Sleep(failureBackoff)
				if end := k.drain(l); end != 64 || len(k.stats.Unreadable) != 0 {
					t.Errorf("after the repair: read to %d, with %v", end, k.stats.Unreadable)
				}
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
				t.Errorf("%s: %v", when, err)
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
		if end, s := k.drain(l), k.Stats(&metadata.Image{}); end != 64 || s.Errors != 1 {
			t.Errorf("read to %d, %+v", end, s)
		}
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
			t.Errorf("80 seconds' worth of records took %v", took)
		}
		s.BytesPerSecond = 1
		k.Configure(s)
		if _, err := k.Read(l, from(0)); !errors.Is(err, ErrThrottled) {
			t.Errorf("beyond the quota: %v", err)
		}
		q := from(0)
		q.Unmetered, began = true, time.Now()
		if r := testkit.Must(k.readWait(l, q)); r.Records.Bytes == 0 || time.Since(began) > 2*roundTrip {
			t.Errorf("an unmetered read got %d bytes after %v", r.Records.Bytes, time.Since(began))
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
				if _, err := k.readWait(l, from(0)); !errors.Is(err, storage.ErrClosed) {
					t.Errorf("read: %v", err)
				}
			})
		}
		synctest.Wait()
		began := time.Now()
		k.Close()
		all.Wait()
		if time.Since(began) != 0 {
			t.Errorf("took %v", time.Since(began))
		}
	})
}
