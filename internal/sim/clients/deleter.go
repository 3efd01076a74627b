package clients

import (
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Deleter sends DeleteRecords until the faults end: for all records, or for an offset that may lie within a batch or
// above the high watermark.
func Deleter(t *Task, of []storage.TopicPartition, maxPause int64) {
	w := t.w
	c := newClient(t, w.Timeout)
	for ; !w.Healing; c.rest(w.Between(0, maxPause)) {
		tp := of[w.Rand.IntN(len(of))]
		start, hasStart := c.listOffset(tp, earliest)
		end, hasEnd := c.listOffset(tp, latest)
		if !hasStart || !hasEnd || start >= end || w.Healing {
			continue
		}
		before := start + 1 + w.Rand.Int64N(end-start)
		switch {
		case w.Chance(0.2):
			before = latest
		case w.Chance(0.2):
			before = end + w.Rand.Int64N(10) // the leader may have these records, and not have committed them
		}
		req := &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 1000, Topics: []kmsg.DeleteRecordsRequestTopic{{
			Topic:      tp.Topic,
			Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: tp.Partition, Offset: before}},
		}}}
		_, _ = call[*kmsg.DeleteRecordsResponse](c, To{Partition: tp}, req) // the simulation sees what is deleted
	}
}
