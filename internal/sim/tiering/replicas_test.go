package tiering_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// fill writes n records with a prefix, a batch each, and returns their values once all closed segments are remote.
func (w *world) fill(cl *kgo.Client, prefix string, n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprintf("%s-%0100d", prefix, i))
		testkit.Produce(w.t, cl, kgo.StringRecord(values[i]))
	}
	time.Sleep(2 * time.Second) // followers apply local retention
	if !w.store.down.Load() {
		testkit.Eventually(w.t, waitTimeout, w.checkCopied)
	}
	return values
}

// checkCopied returns an error unless all closed segments of partition 0 are in its remote log.
func (w *world) checkCopied() error {
	p, err := w.leader(0)
	if err != nil {
		return err
	}
	if local, err := p.OpenedLog().SegmentsFrom(p.RemoteLog().End); err != nil || len(local) > 1 {
		return fmt.Errorf("the segments %+v are only local (error: %w)", local, err)
	}
	return nil
}

func (w *world) wantRecords(want []string) {
	w.t.Helper()
	var got []string
	for _, r := range w.readAll(0, int64(len(want)), kgo.ReadCommitted()) {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("read %.6q\nwant %.6q", got, want)
	}
}

func (w *world) move(replicas ...int32) {
	w.t.Helper()
	testkit.Eventually(w.t, waitTimeout, func() error { return w.reassign(0, replicas...) })
	w.awaitInSync(0, replicas...)
}

func TestNewReplica_starts_after_the_remote_log_with_its_state(t *testing.T) {
	for _, localBytes := range []int{1, 1 << 20} { // the leader has only its last segment, or all
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, fmt.Sprint("local.retention.bytes=", localBytes))
			w.move(1)
			early := w.client()
			values := w.fill(early, "a", 10)
			firstEpoch := w.info(0).LeaderEpoch
			w.move(2)
			values = append(values, w.fill(w.client(), "b", 50)...)
			end := w.info(0).Remote.End
			w.move(3)

			p := w.replica(3, 0)
			if p.LocalLogStartOffset() != end || end < 50 {
				t.Errorf("the new replica starts at %d; the remote log ends at %d", p.LocalLogStartOffset(), end)
			}
			if got := p.EndOffsetForEpoch(firstEpoch); got.Epoch != firstEpoch || got.EndOffset != 10 {
				t.Errorf("epoch %d ends at %+v", firstEpoch, got)
			}
			if producers := p.Producers(); len(producers) != 2 || producers[0].LastSequence != 9 {
				t.Errorf("producers: %+v", producers)
			}
			w.wantRecords(append(values, w.fill(early, "c", 20)...))
			w.awaitClean()
		})
	}
}

func TestNewReplica_fetches_from_its_leader_while_the_store_is_down(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.move(1)
		values := w.fill(w.client(), "a", 30)
		w.store.down.Store(true)
		w.move(2)
		w.wantRecords(values)
	})
}

// KAFKA-15168, KAFKA-16890: replicas roll at different offsets, so the uploads of two leaders overlapped.
func TestNewLeader_copies_only_the_rest_of_a_segment_that_is_partly_remote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, "local.retention.bytes=1")
		w.move(1)
		w.move(1, 2)
		values := w.fill(w.client(), "a", 2)
		testkit.Must(w.replica(1, 0).OpenedLog().RollActive(time.Now().UnixMilli(), 0))
		values = append(values, w.fill(w.client(), "b", 1)...)
		if end, start := w.info(0).Remote.End, w.replica(2, 0).LocalLogStartOffset(); end != 2 || start != 0 {
			t.Fatalf("the remote log ends at %d, and the follower's local log starts at %d", end, start)
		}
		w.move(2)
		values = append(values, w.fill(w.client(), "c", 20)...)
		segments := w.info(0).Remote.Segments
		if next := segments[1]; next.Base != 2 || next.Bytes*2 != segments[0].Bytes*(next.End-next.Base) {
			t.Errorf("the first remote segments are %+v", segments[:2])
		}
		w.wantRecords(values)
		w.awaitClean()
	})
}

func TestUncleanLeader_continues_after_the_remote_log(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, "local.retention.bytes=1", "unclean.leader.election.enable=true")
		w.move(1, 2)
		values := w.fill(w.client(), "a", 10)
		testkit.Check(t, w.Stop(2))
		values = append(values, w.fill(w.client(), "b", 40)...)
		end := w.info(0).Remote.End
		testkit.Check(t, w.CutOff(1, "all"))
		testkit.Check(t, w.Start(t.Context(), 2))
		values = append(values[:end], w.fill(w.client(), "c", 30)...)
		w.wantRecords(values)

		testkit.Check(t, w.Connect(1))
		w.awaitInSync(0, 1, 2)
		w.move(1)
		w.wantRecords(values)
		w.awaitClean()
	})
}

// Each of two unclean leaders has records that the other lacks, and the longer log isn't the one that was copied.
func TestUncleanLeader_drops_records_that_contradict_the_remote_log(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, "unclean.leader.election.enable=true")
		w.move(1, 2)
		values := w.fill(w.client(), "a", 10)
		testkit.Check(t, w.Stop(2))
		w.store.down.Store(true)
		w.fill(w.client(), "lost", 80)
		testkit.Check(t, w.CutOff(1, "all"))
		testkit.Check(t, w.Start(t.Context(), 2))
		testkit.Check(t, w.Kill(1))
		testkit.Check(t, w.Connect(1))
		w.store.down.Store(false)
		values = append(values, w.fill(w.client(), "b", 30)...)
		end := w.info(0).Remote.End
		testkit.Check(t, w.CutOff(2, "all"))
		testkit.Check(t, w.Start(t.Context(), 1))
		values = append(values[:end], w.fill(w.client(), "c", 30)...)
		w.wantRecords(values)
		if end <= 10 {
			t.Errorf("the remote log ended at %d, before the logs diverged", end)
		}
	})
}
