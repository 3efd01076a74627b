package replica

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
)

// epochLog describes a log: where its epochs begin, in order, and where it ends.
type epochLog struct {
	epochs []int32
	starts []int64
	end    int64
}

func (l epochLog) endOf(epoch int32) storage.EpochEnd {
	at := -1
	for i, e := range l.epochs {
		if e <= epoch {
			at = i
		}
	}
	switch {
	case len(l.epochs) == 0 || epoch > l.epochs[len(l.epochs)-1]:
		return storage.EpochEnd{Epoch: -1, EndOffset: -1}
	case at < 0:
		return storage.EpochEnd{Epoch: epoch, EndOffset: l.starts[0]}
	case at == len(l.epochs)-1:
		return storage.EpochEnd{Epoch: l.epochs[at], EndOffset: l.end}
	}
	return storage.EpochEnd{Epoch: l.epochs[at], EndOffset: l.starts[at+1]}
}

func TestTruncation_REPL_03_KIP_279_a_follower_keeps_only_what_it_shares_with_its_leader(t *testing.T) {
	for name, c := range map[string]struct {
		log  epochLog
		end  storage.EpochEnd
		want int64
	}{
		"the leader's epoch ended earlier": {epochLog{[]int32{0, 1}, []int64{0, 10}, 20},
			storage.EpochEnd{Epoch: 1, EndOffset: 15}, 15},
		"the leader never had the last epoch": {epochLog{[]int32{0, 1}, []int64{0, 10}, 20},
			storage.EpochEnd{Epoch: 0, EndOffset: 12}, 10},
		"it had less of the one before": {epochLog{[]int32{0, 1}, []int64{0, 10}, 20},
			storage.EpochEnd{Epoch: 0, EndOffset: 8}, 8},
		"it knows one in between that this log doesn't": {epochLog{[]int32{1, 4}, []int64{0, 10}, 20},
			storage.EpochEnd{Epoch: 3, EndOffset: 12}, 10},
		"it knows only older ones than this log": {epochLog{[]int32{4}, []int64{5}, 20},
			storage.EpochEnd{Epoch: 2, EndOffset: 9}, 5},
		"an epoch without a record at the end": {epochLog{[]int32{0, 1}, []int64{0, 20}, 20},
			storage.EpochEnd{Epoch: 0, EndOffset: 30}, 20},
		"nothing is known of this log's epochs": {epochLog{nil, nil, 20},
			storage.EpochEnd{Epoch: 0, EndOffset: 12}, 12},
		"nothing is known of either's": {epochLog{nil, nil, 20},
			storage.EpochEnd{Epoch: -1, EndOffset: 12}, 12},
		"nor does it end as early as the leader says": {epochLog{nil, nil, 10},
			storage.EpochEnd{Epoch: 0, EndOffset: 12}, 10},
		"the epoch of both, which goes on longer with leader": {epochLog{[]int32{0, 2}, []int64{0, 10}, 20},
			storage.EpochEnd{Epoch: 0, EndOffset: 50}, 10},
	} {
		expect.Equal(t, name+": truncation offset", truncationOffset(c.end, c.log.end, c.log.endOf), c.want)
	}
}

func TestAFollowerAdoptsItsLeadersOffsetsOnlyWithinItsOwnLog(t *testing.T) {
	for _, c := range []struct{ own, leaders, end, want int64 }{
		{0, 10, 20, 10}, {0, 30, 20, 20}, {15, 10, 20, 15}, {15, 10, 12, 12}, {0, -1, 20, 0},
	} {
		what := fmt.Sprintf("REPL_13 high watermark from %d, with the leader's %d and the log end %d", c.own, c.leaders,
			c.end)
		expect.Equal(t, what, followerHighWatermark(c.own, c.leaders, c.end), c.want)
	}

	for _, c := range []struct{ own, leaders, highWatermark, want int64 }{{0, 10, 20, 10}, {0, 30, 20, 20},
		{15, 10, 20, 15}, {0, -1, 20, 0}} {
		what := fmt.Sprintf("DREC_05 log start from %d, with the leader's %d and the high watermark %d", c.own, c.leaders,
			c.highWatermark)
		expect.Equal(t, what, followerLogStart(c.own, c.leaders, c.highWatermark), c.want)
	}
}
