package coord_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// journal is a machine that records what it replays.
type journal struct {
	replayed []string
	ended    []string
	loaded   bool
	parked   []func(string)
	deadline int64
	ticks    []int64
	fail     string
}

func (j *journal) Replay(at coord.Position, key, value []byte) error {
	if string(key) == j.fail && j.fail != "" {
		return errors.New("can't be read")
	}
	e := fmt.Sprintf("%d:%s=%s", at.Offset, key, value)
	if at.ProducerID >= 0 {
		e += fmt.Sprintf("@%d", at.ProducerID)
	}
	j.replayed = append(j.replayed, e)
	return nil
}

func (j *journal) EndTransaction(producerID int64, committed bool) {
	j.ended = append(j.ended, fmt.Sprintf("%d %v", producerID, committed))
}
func (j *journal) Loaded(*coord.Output) { j.loaded = true }
func (j *journal) Unloaded(out *coord.Output) {
	for _, p := range j.parked {
		out.Reply(func() { p("unloaded") })
	}
}
func (j *journal) Deadline() (int64, bool)     { return j.deadline, j.deadline > 0 }
func (j *journal) RealDeadline() (int64, bool) { return 0, false }
func (j *journal) Tick(out *coord.Output) {
	j.ticks = append(j.ticks, out.Now)
	j.deadline = 0
}

// newRuntime returns a runtime that is closed when the test ends.
func newRuntime(t *testing.T) *coord.Runtime[*journal] {
	cfg := coord.Config{Logger: slog.New(slog.DiscardHandler), CommitTimeout: 5 * time.Second}
	r := coord.New(cfg, func(_, _ int32) *journal { return &journal{} })
	t.Cleanup(r.Close)
	return r
}

// loadedRuntime is newRuntime with partition 0 loaded from an empty log.
func loadedRuntime(t *testing.T) (*coord.Runtime[*journal], *coordtest.Log) {
	r, l := newRuntime(t), &coordtest.Log{}
	r.LoadEmpty(0, 0, l)
	return r, l
}

// answers collects results from any goroutine.
type answers struct {
	mu   sync.Mutex
	list []string
}

func (a *answers) add(s string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.list = append(a.list, s)
}

func (a *answers) all() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.list)
}

// put writes a record and adds the outcome to results.
func put(t *testing.T, r *coord.Runtime[*journal], results *answers, keys ...string) {
	t.Helper()
	err := r.Do(0, func(_ *journal, out *coord.Output) {
		var records []coord.Record
		for _, k := range keys {
			records = append(records, coord.Record{Key: []byte(k), Value: []byte("v")})
		}
		out.Write(coord.Write{Records: records, Done: func(out *coord.Output, err error) {
			out.Reply(func() { results.add(fmt.Sprintf("%s: %v", strings.Join(keys, "+"), err)) })
		}})
	})
	testkit.Check(t, err)
}

func replayed(t *testing.T, r *coord.Runtime[*journal]) (list []string) {
	t.Helper()
	testkit.Check(t, r.Do(0, func(j *journal, _ *coord.Output) { list = slices.Clone(j.replayed) }))
	return list
}

func wantAll[T comparable](t *testing.T, what string, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestWrite_is_done_once_it_is_committed(t *testing.T) {
	r, l := loadedRuntime(t)
	var results answers
	put(t, r, &results, "a")
	wantAll(t, "committed at once", results.all(), "a: <nil>")
	l.Hold()
	put(t, r, &results, "b", "c")
	put(t, r, &results, "d")
	put(t, r, &results) // a barrier: it writes nothing but waits for everything before it
	wantAll(t, "before the commit", results.all(), "a: <nil>")
	wantAll(t, "the state is ahead", replayed(t, r), "0:a=v", "1:b=v", "2:c=v", "3:d=v")
	l.Release()
	wantAll(t, "after the commit", results.all(), "a: <nil>", "b+c: <nil>", "d: <nil>", ": <nil>")
}

func TestWrite_that_cannot_be_appended_changes_nothing(t *testing.T) {
	r, l := loadedRuntime(t)
	var results answers
	l.FailAppends(storage.ErrStorage)
	put(t, r, &results, "a")
	l.FailAppends(nil)
	put(t, r, &results, "b")
	wantAll(t, "results", results.all(), "a: storage failure", "b: <nil>")
	wantAll(t, "state", replayed(t, r), "0:b=v")
}

func TestWrite_fails_after_the_commit_timeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, l := loadedRuntime(t)
		l.Hold()
		var results answers
		put(t, r, &results, "a")
		time.Sleep(3 * time.Second)
		put(t, r, &results, "b")
		time.Sleep(1999 * time.Millisecond)
		synctest.Wait()
		wantAll(t, "before", results.all())
		time.Sleep(2 * time.Millisecond)
		synctest.Wait()
		wantAll(t, "the first", results.all(), "a: "+coord.ErrTimeout.Error())
		if n := l.Waiters(); n != 1 {
			t.Errorf("%d wait for a commit, want 1", n)
		}
		l.Release()
		wantAll(t, "the second", results.all(), "a: "+coord.ErrTimeout.Error(), "b: <nil>")
	})
}

func TestWrite_fails_when_its_commit_fails(t *testing.T) {
	r, l := loadedRuntime(t)
	l.Hold()
	var results answers
	put(t, r, &results, "a")
	l.FailWaiters(errors.New("no longer the leader"))
	wantAll(t, "results", results.all(), "a: no longer the leader")
}

func TestWrite_commits_that_are_reported_from_within_an_append(t *testing.T) {
	r, l := loadedRuntime(t)
	l.Hold()
	var results answers
	put(t, r, &results, "a")
	// The next append calls the first one's waiter in the same goroutine, with the shard's mutex held.
	l.CommitOnAppend()
	put(t, r, &results, "b")
	sorted := results.all()
	slices.Sort(sorted)
	wantAll(t, "results", sorted, "a: <nil>", "b: <nil>")
}

func TestWrite_is_split_only_if_allowed(t *testing.T) {
	r, l := loadedRuntime(t)
	l.SetMaxBatchBytes(1000)
	big := strings.Repeat("x", 300)
	for _, splits := range []bool{false, true} {
		got := errors.New("not answered")
		err := r.Do(0, func(_ *journal, out *coord.Output) {
			var records []coord.Record
			for i := range 10 {
				records = append(records, coord.Record{Key: fmt.Append(nil, i), Value: []byte(big)})
			}
			out.Write(coord.Write{Records: records, AllowSplit: splits, Done: func(_ *coord.Output, err error) { got = err }})
		})
		testkit.Check(t, err)
		if splits && (got != nil || l.Batches() < 4) {
			t.Errorf("split: %v in %d batches", got, l.Batches())
		}
		if !splits && (!errors.Is(got, coord.ErrTooLarge) || l.Batches() != 0) {
			t.Errorf("not split: %v in %d batches", got, l.Batches())
		}
	}
	if n := len(replayed(t, r)); n != 10 {
		t.Errorf("%d records replayed, want 10", n)
	}
}

func TestLoad_replays_the_log(t *testing.T) {
	l := &coordtest.Log{}
	l.Put(batch.NewBuilder().Append(1, []byte("a"), []byte("1")).Append(1, []byte("b"), nil).Build())
	l.Put(batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().Append(1, []byte("t"), []byte("2")).Build())
	l.Put(batch.EndTxnMarker(1, 7, 0, batch.ControlCommit, 0))
	l.Put(batch.EndTxnMarker(1, 8, 0, batch.ControlAbort, 0))
	l.Put(batch.NewBuilder().SetCodec(batch.Gzip, 0).Append(1, []byte("c"), []byte("3")).Build())
	r := newRuntime(t)
	r.Load(0, 0, l)
	r.AwaitLoads()
	wantAll(t, "replayed", replayed(t, r), "0:a=1", "1:b=", "2:t=2@7", "5:c=3")
	err := r.Do(0, func(j *journal, _ *coord.Output) {
		wantAll(t, "transactions", j.ended, "7 true", "8 false")
		if !j.loaded {
			t.Error("Loaded was not called")
		}
	})
	testkit.Check(t, err)
	var results answers
	put(t, r, &results, "d")
	wantAll(t, "goes on behind the log", replayed(t, r)[4:], "6:d=v")
}

// Compaction leaves gaps, even at the log's end.
func TestLoad_COMPACT_10_skips_offset_gaps(t *testing.T) {
	l := &coordtest.Log{}
	l.Skip(3)
	l.Put(batch.NewBuilder().Append(1, []byte("a"), []byte("1")).Build())
	l.Skip(5)
	l.Put(batch.NewBuilder().Append(1, []byte("b"), []byte("2")).Build())
	l.Skip(2)
	r := newRuntime(t)
	r.Load(0, 0, l)
	r.AwaitLoads()
	wantAll(t, "replayed", replayed(t, r), "3:a=1", "9:b=2")
	var results answers
	put(t, r, &results, "c")
	wantAll(t, "goes on behind the gap", replayed(t, r)[2:], "12:c=v")
}

func TestLoad_CGRP_39_returns_ErrLoading_until_done(t *testing.T) {
	l := &coordtest.Log{}
	l.Put(batch.NewBuilder().Append(1, []byte("a"), []byte("1")).Build())
	open := l.GateReads()
	r := newRuntime(t)
	r.Load(0, 0, l)
	nothing := func(*journal, *coord.Output) { t.Error("the operation ran") }
	if err := r.Do(0, nothing); !errors.Is(err, coord.ErrLoading) {
		t.Errorf("while loading: %v", err)
	}
	if err := r.Do(1, nothing); !errors.Is(err, coord.ErrNotCoordinator) {
		t.Errorf("another partition: %v", err)
	}
	open()
	r.AwaitLoads()
	wantAll(t, "replayed", replayed(t, r), "0:a=1")
}

func TestLoad_starts_on_the_first_request(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := coord.Config{Logger: slog.New(slog.DiscardHandler), ParallelLoads: 1}
		r := coord.New(cfg, func(_, _ int32) *journal { return &journal{} })
		slow, quick := &coordtest.Log{}, &coordtest.Log{}
		for _, l := range []*coordtest.Log{slow, quick} {
			l.Put(batch.NewBuilder().Append(1, []byte("a"), []byte("1")).Build())
		}
		open := slow.GateReads()
		r.Load(1, 0, slow)
		synctest.Wait()
		r.Load(0, 0, quick) // it loads only after the slow one
		start := time.Now()
		wantAll(t, "replayed", replayed(t, r), "0:a=1")
		if took := time.Since(start); took != 0 {
			t.Errorf("waited %v", took)
		}
		// A request for the slow partition waits for loadWaitTimeout after the load was requested. Later requests don't wait.
		for _, want := range []time.Duration{200 * time.Millisecond, 0} {
			start = time.Now()
			if err := r.Do(1, func(*journal, *coord.Output) {}); !errors.Is(err, coord.ErrLoading) || time.Since(start) != want {
				t.Errorf("%v after %v", err, time.Since(start))
			}
		}
		open()
		r.Close()
	})
}

func TestLoad_is_retried_after_a_failure(t *testing.T) {
	retriedAfter(t, storage.ErrStorage, time.Minute)
}

func TestLoad_is_retried_soon_while_the_log_awaits_a_repair(t *testing.T) {
	retriedAfter(t, storage.ErrDamaged, time.Second)
}

func retriedAfter(t *testing.T, failure error, backoff time.Duration) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &coordtest.Log{}
		l.Put(batch.NewBuilder().Append(1, []byte("a"), []byte("1")).Build())
		l.FailReads(failure)
		r := newRuntime(t)
		r.Load(0, 0, l)
		synctest.Wait()
		if err := r.Do(0, func(*journal, *coord.Output) {}); !errors.Is(err, coord.ErrLoading) {
			t.Errorf("got %v", err)
		}
		l.FailReads(nil)
		time.Sleep(backoff)
		synctest.Wait()
		wantAll(t, "replayed", replayed(t, r), "0:a=1")
	})
}

func TestUnload_races_a_load(t *testing.T) {
	l := &coordtest.Log{}
	l.Put(batch.NewBuilder().Append(1, []byte("a"), []byte("1")).Build())
	open := l.GateReads()
	r := newRuntime(t)
	r.Load(0, 0, l)
	r.Unload(0)
	open()
	r.AwaitLoads()
	if err := r.Do(0, func(*journal, *coord.Output) {}); !errors.Is(err, coord.ErrNotCoordinator) {
		t.Errorf("got %v", err)
	}
	r.Close()
	r.LoadEmpty(0, 0, l) // nothing can be loaded after Close
	if err := r.Do(0, func(*journal, *coord.Output) {}); !errors.Is(err, coord.ErrNotCoordinator) {
		t.Errorf("after Close: %v", err)
	}
}

func TestUnload_fails_pending_writes(t *testing.T) {
	r, l := newRuntime(t), &coordtest.Log{}
	r.LoadEmpty(0, 0, l)
	l.Hold()
	var results answers
	put(t, r, &results, "a")
	err := r.Do(0, func(j *journal, _ *coord.Output) {
		j.parked = append(j.parked, results.add)
	})
	testkit.Check(t, err)
	r.Unload(0)
	wantAll(t, "results", results.all(), "a: "+coord.ErrNotCoordinator.Error(), "unloaded")
	if n := l.Waiters(); n != 0 {
		t.Errorf("%d still wait for a commit", n)
	}
	l.Release()
	wantAll(t, "nothing twice", results.all(), "a: "+coord.ErrNotCoordinator.Error(), "unloaded")
	r.Close()
}

func TestLoad_replaces_an_active_shard(t *testing.T) {
	r, l := loadedRuntime(t)
	var results answers
	put(t, r, &results, "a")
	l.Hold()
	put(t, r, &results, "b")
	r.Load(0, 0, l)
	r.AwaitLoads()
	wantAll(t, "results", results.all(), "a: <nil>", "b: "+coord.ErrNotCoordinator.Error())
	wantAll(t, "replayed", replayed(t, r), "0:a=v", "1:b=v")
	// The loaded records aren't committed yet, so a barrier must wait for them.
	put(t, r, &results)
	if all := results.all(); len(all) != 2 {
		t.Errorf("the barrier didn't wait: %v", all)
	}
	l.Release()
	wantAll(t, "then", results.all()[2:], ": <nil>")
}

func TestTimer_ticks_at_the_machine_s_deadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRuntime(t)
		r.LoadEmpty(0, 0, &coordtest.Log{})
		set := func(in int64) {
			testkit.Check(t, r.Do(0, func(j *journal, out *coord.Output) { j.deadline = out.Now + in }))
		}
		ticks := func() (ticks []int64) {
			testkit.Check(t, r.Do(0, func(j *journal, _ *coord.Output) { ticks = slices.Clone(j.ticks) }))
			return ticks
		}
		set(1000)
		set(500) // earlier
		time.Sleep(501 * time.Millisecond)
		wantAll(t, "an earlier deadline", ticks(), 500)
		set(1000)
		time.Sleep(1001 * time.Millisecond)
		if n := len(ticks()); n != 2 {
			t.Errorf("%d ticks, want 2", n)
		}
		time.Sleep(time.Hour)
		if n := len(ticks()); n != 2 {
			t.Errorf("%d ticks without a deadline, want 2", n)
		}
	})
}

func TestReplies_are_delivered_without_the_shard_s_mutex(t *testing.T) {
	r := newRuntime(t)
	r.LoadEmpty(0, 0, &coordtest.Log{})
	ran := false
	err := r.Do(0, func(_ *journal, out *coord.Output) {
		out.Reply(func() {
			if err := r.Do(0, func(*journal, *coord.Output) { ran = true }); err != nil {
				t.Error(err)
			}
		})
	})
	if err != nil || !ran {
		t.Errorf("ran %v, %v", ran, err)
	}
}

// A request that panics closes its client's connection. The shard continues to serve other requests.
func TestDo_shard_stays_usable_after_a_panic(t *testing.T) {
	r := newRuntime(t)
	r.LoadEmpty(0, 0, &coordtest.Log{})
	panics := func(op func(*journal, *coord.Output)) {
		defer func() {
			if recover() == nil {
				t.Error("it didn't panic")
			}
		}()
		_ = r.Do(0, op)
	}
	panics(func(*journal, *coord.Output) { panic("in the operation") })
	panics(func(_ *journal, out *coord.Output) {
		out.Write(coord.Write{Appended: func(*coord.Output) { panic("in its write") }})
	})
	var results answers
	put(t, r, &results, "a")
	wantAll(t, "results", results.all(), "a: <nil>")
}

func TestPartitionFor_CGRP_38_matches_Kafka(t *testing.T) {
	for _, c := range []struct {
		key  string
		n    int32
		want int32
	}{
		{"", 50, 0},
		{"my-group", 50, 12},
		{"test", 50, 48},
		{"polygenelubricants", 50, 0}, // hashes to the smallest int32
		{"größe", 50, coord.PartitionFor("gr\u00f6\u00dfe", 50)},
	} {
		if got := coord.PartitionFor(c.key, c.n); got != c.want {
			t.Errorf("PartitionFor(%q, %d) = %d, want %d", c.key, c.n, got, c.want)
		}
	}
	for s, want := range map[string]int32{"hello": 99162322, "polygenelubricants": -2147483648, "😀": 1772899} {
		if got := coord.JavaHash(s); got != want {
			t.Errorf("JavaHash(%q) = %d, want %d", s, got, want)
		}
	}
}

// A partitioned broker does not learn of the new coordinator. Its partition detects that it may no longer be the
// leader, so requests are rejected because the shard's state may be stale. The shard's internal operations continue.
func TestDo_rejects_requests_while_leadership_is_uncertain(t *testing.T) {
	r, l := newRuntime(t), &coordtest.Log{}
	r.LoadEmpty(0, 1, l)
	ran := 0
	op := func(*journal, *coord.Output) { ran++ }
	l.EndEpoch(errors.New("no lease"))
	if err := r.Do(0, op); !errors.Is(err, coord.ErrNotCoordinator) || ran != 0 {
		t.Errorf("%v, and the request ran %d times", err, ran)
	}
	if err := r.DoLoaded(0, op); err != nil || ran != 1 {
		t.Errorf("%v, and what the shard wants ran %d times", err, ran)
	}
	l.EndEpoch(nil)
	if err := r.Do(0, op); err != nil || ran != 2 {
		t.Errorf("with a lease again: %v, %d", err, ran)
	}
}
