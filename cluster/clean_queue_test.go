package cluster

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
)

func tpn(i int) storage.TopicPartition {
	return storage.TopicPartition{Topic: "t", Partition: int32(i)}
}

func TestCleanQueue_COMPACT_15_takes_the_dirtiest_log_first_and_each_log_once_per_round(t *testing.T) {
	var q cleanQueue
	all := []cleanCandidate{{tpn(0), true, 0.6, logStart{}}, {tpn(1), true, 0.9, logStart{}},
		{tpn(2), false, 0.95, logStart{}}, {tpn(3), true, 0.9, logStart{}}}
	q.plan(0, all)
	var order []int32
	for {
		tp, ok := q.next()
		if !ok {
			break
		}
		order = append(order, tp.Partition)
		q.done(0, tp, cleanDone, logStart{})
		if len(order) == 1 {
			q.plan(0, all) // dirty again at once: the log has to wait for the next round
		}
	}
	expect.RequireEqual(t, "partitions of the first round", order, []int32{1, 3, 0})

	q.plan(0, all)
	tp, ok := q.next()
	expect.RequireEqual(t, "whether a log is due in the second round", ok, true)
	expect.Equal(t, "first log of the second round", tp, tpn(1))
}

func TestCleanQueue_COMPACT_15_a_busy_log_keeps_no_other_waiting(t *testing.T) {
	var q cleanQueue
	all := []cleanCandidate{{tpn(0), true, 0.9, logStart{}}, {tpn(1), true, 0.8, logStart{}}}
	q.plan(0, all)
	first, _ := q.next()
	second, _ := q.next()
	if first == second {
		t.Fatalf("first two logs: got %v twice, want different ones", first)
	}

	q.done(0, second, cleanDone, logStart{})
	q.plan(0, all)
	tp, ok := q.next()
	expect.RequireEqual(t, "whether a log is due while the first is being cleaned", ok, true)
	expect.RequireEqual(t, "next log while the first is being cleaned", tp, second)
	if tp, ok := q.next(); ok {
		t.Fatalf("next log while both are being cleaned: got %v, want none", tp)
	}
}

func TestCleanQueue_COMPACT_13_only_corrupt_logs_are_uncleanable(t *testing.T) {
	var q cleanQueue
	all := func(start logStart) []cleanCandidate {
		return []cleanCandidate{{tpn(0), true, 0.9, start}, {tpn(1), true, 0.8, logStart{}}}
	}
	take := func(now int64, start logStart) (got []int32) {
		q.plan(now, all(start))
		for {
			tp, ok := q.next()
			if !ok {
				return got
			}
			got = append(got, tp.Partition)
			o := cleanDone
			if tp == tpn(0) {
				o = cleanCorrupt
			}
			q.done(now, tp, o, start)
		}
	}

	expect.RequireEqual(t, "partitions of the first round", take(0, logStart{}), []int32{0, 1})
	expect.RequireEqual(t, "uncleanable logs after the first round", q.uncleanable(), 1)
	for now := int64(1); now < 1e12; now *= 10 {
		expect.RequireEqual(t, fmt.Sprintf("partitions of the round at %d ms", now), take(now, logStart{}), []int32{1})
	}

	// The damaged part may have been deleted meanwhile.
	expect.RequireEqual(t, "partitions after the log start offset has advanced", take(1e12, logStart{offset: 5}),
		[]int32{0, 1})
	// The topic may have been deleted and created again.
	recreated := logStart{topicID: storage.TopicID{1}}
	expect.RequireEqual(t, "partitions after the topic ID has changed", take(1e12, recreated), []int32{0, 1})

	q.plan(1e12, nil)
	expect.Equal(t, "uncleanable logs after all logs were removed", q.uncleanable(), 0)
}

func TestCleanQueue_retries_a_failed_log_with_a_growing_backoff(t *testing.T) {
	var q cleanQueue
	now, waits := int64(0), []int64(nil)
	for range 10 {
		at := now
		for ; ; now += 5000 {
			q.plan(now, []cleanCandidate{{tpn(0), true, 0.9, logStart{}}})
			if tp, ok := q.next(); ok {
				first := q.done(now, tp, cleanFailed, logStart{})
				expect.RequireEqual(t, fmt.Sprintf("whether failure %d counts as the first", len(waits)+1), first, len(waits) == 0)
				break
			}
		}
		waits = append(waits, (now-at)/1000)
	}
	expect.Equal(t, "seconds before each attempt", waits, []int64{0, 15, 30, 60, 120, 240, 480, 600, 600, 600})
}
