package cluster

import (
	"fmt"
	"testing"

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
	if fmt.Sprint(order) != "[1 3 0]" {
		t.Fatal(order)
	}
	q.plan(0, all)
	if tp, ok := q.next(); !ok || tp != tpn(1) {
		t.Fatal(tp, ok)
	}
}

func TestCleanQueue_COMPACT_15_a_busy_log_keeps_no_other_waiting(t *testing.T) {
	var q cleanQueue
	all := []cleanCandidate{{tpn(0), true, 0.9, logStart{}}, {tpn(1), true, 0.8, logStart{}}}
	q.plan(0, all)
	first, _ := q.next()
	second, _ := q.next()
	q.done(0, second, cleanDone, logStart{})
	q.plan(0, all)
	if tp, ok := q.next(); !ok || tp != second || first == second {
		t.Fatal(tp, ok)
	}
	if tp, ok := q.next(); ok {
		t.Fatal("cleaned twice at once:", tp)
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
	if got := take(0, logStart{}); fmt.Sprint(got) != "[0 1]" || q.uncleanable() != 1 {
		t.Fatal(got, q.uncleanable())
	}
	for now := int64(1); now < 1e12; now *= 10 {
		if got := take(now, logStart{}); fmt.Sprint(got) != "[1]" {
			t.Fatal(got)
		}
	}
	// The damaged part may have been deleted meanwhile.
	if got := take(1e12, logStart{offset: 5}); fmt.Sprint(got) != "[0 1]" {
		t.Fatal(got)
	}
	// The topic may have been deleted and created again.
	if got := take(1e12, logStart{topicID: storage.TopicID{1}}); fmt.Sprint(got) != "[0 1]" {
		t.Fatal(got)
	}
	q.plan(1e12, nil)
	if q.uncleanable() != 0 {
		t.Fatal("a log that is gone counts still")
	}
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
				if first != (len(waits) == 0) {
					t.Fatal("told more than once")
				}
				break
			}
		}
		waits = append(waits, (now-at)/1000)
	}
	if fmt.Sprint(waits) != "[0 15 30 60 120 240 480 600 600 600]" {
		t.Fatal(waits)
	}
}
