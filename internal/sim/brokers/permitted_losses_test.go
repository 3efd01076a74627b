package brokers

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestCompactedFor_counts_a_marker_beyond_the_reach(t *testing.T) {
	w := &world{committed: map[storage.TopicPartition]map[int64]record{table: {
		1: {offset: 1, producer: 7, transactional: true},
		5: {offset: 5, producer: 7, transactional: true, marker: true},
	}}}
	for name, c := range map[string]struct {
		reach, dropped int64
		want           bool
	}{
		"it has reached a dropped record":     {reach: 7, dropped: 6, want: true},
		"its transaction's marker is dropped": {reach: 3, dropped: 5, want: true},
		"that marker is kept":                 {reach: 3, dropped: 6},
		"it ends before that transaction":     {reach: 1, dropped: 5},
	} {
		expect.Equal(t, "whether a compaction counts if "+name, w.compactedFor(table, c.reach, c.dropped), c.want)
	}
}

// afterElection returns a world in which an unclean election in epoch 1 has dropped the table's offsets from 5 on.
func afterElection(appended ...appendedBatch) *world {
	dropped := cut{Truncation: &history.Truncation{From: 5}, epoch: 1, compacted: true}
	return &world{appended: appended,
		losses: map[storage.TopicPartition]*permittedLoss{table: {measured: true, cuts: []cut{dropped}}}}
}

func appendedAt(offset int64, leaderEpoch, sequence int32) appendedBatch {
	return appendedBatch{tp: table, leaderEpoch: leaderEpoch, lastOffset: offset,
		header:  batch.Header{ProducerID: 7, BaseSequence: sequence},
		records: []record{{offset: offset, key: "k", value: fmt.Sprint("v", sequence)}}}
}

func TestSupersededByDropped_counts_a_record_whose_marker_is_dropped(t *testing.T) {
	w := afterElection(appendedAt(1, 0, 0), appendedAt(2, 0, 1))
	dropped := w.losses[table].cuts[0]
	expect.Equal(t, "the values with both records kept", w.supersededByDropped(table, dropped), nil)

	w.History.MarkerLost = map[history.Place]bool{{Partition: table.String(), Offset: 2}: true}
	expect.Equal(t, "the values without the marker", w.supersededByDropped(table, dropped), []string{"v0"})
}

func TestExcuseAppends_a_producer_may_jump_only_if_all_its_batches_are_dropped(t *testing.T) {
	for firstOffset, want := range map[int64]bool{4: false, 5: true} {
		w := afterElection(appendedAt(firstOffset, 0, 0), appendedAt(6, 0, 1), appendedAt(5, 1, 3), appendedAt(6, 1, 5))
		w.History.Writes = []*history.Write{{Value: "v3"}, {Value: "v5"}}
		w.excuseAppends()
		expect.Equal(t, fmt.Sprint("the excused jumps if the first batch is at ", firstOffset),
			[]bool{w.History.Writes[0].Expired, w.History.Writes[1].Expired}, []bool{want, false})
	}
}

func TestMayEndBeforeWinnersMarker_only_within_the_inherited_log(t *testing.T) {
	w := afterElection()
	expect.Equal(t, "an end within the winner's log", w.mayEndBeforeWinnersMarker(table, 4), true)
	expect.Equal(t, "an end with all of the winner's log", w.mayEndBeforeWinnersMarker(table, 5), false)
	expect.Equal(t, "an end without an election", (&world{}).mayEndBeforeWinnersMarker(table, 4), false)
}
