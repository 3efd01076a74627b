package clients

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// BurstProducer is an idempotent producer that works until the faults end. It sends several batches at once, and then
// falls quiet for up to maxPause µs.
func BurstProducer(t *Task, to []storage.TopicPartition, maxPause int64) {
	w := t.w
	c := newClient(t, w.Timeout)
	s := newIdempotentSender(c)
	for last := false; !last; {
		last = w.Healing
		tp := to[w.Rand.IntN(len(to))]
		for range 1 + w.Rand.IntN(maxInFlight+1) {
			keys, values := w.values(t.Name, 1+w.Rand.IntN(3))
			s.add(tp, nil, keys, values)
			if w.Chance(0.2) {
				c.sleep(w.Delay())
			}
		}

		// After a delivery timeout or an error, it continues with the next epoch, like Java's producer (KIP-360).
		timesOut := !last && w.Chance(0.05)
		if timesOut {
			c.disconnect()
		} else if !s.drain() && !s.excused {
			return
		}
		if timesOut || s.failed != nil {
			s.setProducer(txncoord.Producer{ID: s.producer.ID, Epoch: s.producer.Epoch + 1})
			s.name = fmt.Sprintf("%s in epoch %d", t.Name, s.producer.Epoch)
		}
		c.rest(w.Between(0, maxPause))
		if w.Chance(0.2) {
			s.resend()
			c.until(c.Timeout, func() bool { return s.last == nil || !s.last.inFlight })
		}
	}
}

// LeaderAck is the acknowledgement of a value with acks=1.
type LeaderAck struct {
	Value  string
	Offset int64
}

// LeaderAckProducer writes with acks=1, without idempotence or retries. In the history, its outcomes stay unknown.
func LeaderAckProducer(t *Task, to []storage.TopicPartition) {
	w := t.w
	c := newClient(t, w.Timeout)
	s := newSender(c, "", false)
	for !w.Healing {
		tp := to[w.Rand.IntN(len(to))]
		keys, values := w.values(t.Name, 1)
		key, value := keys[0], values[0]
		// A request may arrive after the next one, so each write counts as another producer's.
		w.History.Writes = append(w.History.Writes, &history.Write{Partition: tp.String(), Key: key, Value: value,
			Producer: value, Begin: w.Now, End: history.Never, Offset: -1})

		b := batch.NewBuilder()
		b.Append(w.Cluster.WallMillis(), []byte(key), []byte(value))
		req := s.request(&outgoing{tp: tp, records: b.Build()})
		req.Acks = 1
		resp, err := call[*kmsg.ProduceResponse](c, To{Partition: tp}, req)
		if err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
			w.LeaderAcks = append(w.LeaderAcks, LeaderAck{value, resp.Topics[0].Partitions[0].BaseOffset})
		}
		c.sleep(w.Between(0, 600*millisecond))
	}
}
