package clients

import (
	"errors"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxInFlight is the maximum number of in-flight requests per partition (max.in.flight.requests.per.connection).
const maxInFlight = 5

// outgoing is a batch that isn't acknowledged yet.
type outgoing struct {
	tp       storage.TopicPartition
	number   int // the batch's position among the partition's batches
	records  []byte
	writes   []*history.Write
	attempts int
	inFlight bool
	via      *Conn // the connection on which it was last sent
	notUntil int64
}

// sender sends a producer's batches. The batches of a partition are sent in order, with several in flight at a time,
// and are retried until they are acknowledged or fail.
type sender struct {
	c        *Client
	txnID    string
	v2       bool
	producer txncoord.Producer
	sequence map[storage.TopicPartition]int32
	written  map[storage.TopicPartition]int // the number of history writes per partition
	queue    []*outgoing                    // unacknowledged batches, in order
	batches  map[storage.TopicPartition]int
	known    map[storage.TopicPartition]bool // partitions that have acknowledged a batch of this producer
	// last is the most recently acknowledged batch, as long as the partition has no batch with a later sequence number.
	last   *outgoing
	failed error // why nothing more can be sent
	// excused is set if that is because a log has rightly forgotten or lost one of its batches.
	excused bool
}

func newSender(c *Client, txnID string, v2 bool) *sender {
	return &sender{c: c, txnID: txnID, v2: v2, sequence: map[storage.TopicPartition]int32{},
		written: map[storage.TopicPartition]int{}, known: map[storage.TopicPartition]bool{},
		batches: map[storage.TopicPartition]int{}}
}

// setProducer sets a new producer ID and epoch. Sequences start at 0 again.
func (s *sender) setProducer(p txncoord.Producer) {
	s.producer, s.failed, s.queue, s.last = p, nil, nil, nil
	clear(s.sequence)
	clear(s.known)
}

// add queues values for a partition, as one batch.
func (s *sender) add(tp storage.TopicPartition, t *history.Transaction, keys, values []string) {
	w := s.c.w
	o := &outgoing{tp: tp, number: s.batches[tp]}
	s.batches[tp]++
	b := batch.NewBuilder().SetProducer(s.producer.ID, s.producer.Epoch, s.sequence[tp])
	if t != nil {
		b.SetTransactional()
	}
	s.sequence[tp] = batch.AddSequence(s.sequence[tp], int32(len(values)))
	for i, v := range values {
		b.Append(w.Cluster.WallMillis(), []byte(keys[i]), []byte(v))
		s.written[tp]++
		x := &history.Write{
			Partition: tp.String(), Key: keys[i], Value: v, Producer: s.c.Name, Seq: s.written[tp], Transaction: t,
			Begin: w.Now, End: history.Never, Offset: -1,
		}
		if w.Cluster.Recorded(tp.Topic) {
			w.History.Writes = append(w.History.Writes, x)
			if t != nil {
				t.Writes = append(t.Writes, x)
			}
		}
		o.writes = append(o.writes, x)
	}
	w.Count.Writes += len(values)
	o.records = b.Build()
	s.queue = append(s.queue, o)
	s.pump()
}

// pump sends all batches that may be sent now.
func (s *sender) pump() {
	if s.failed != nil {
		return
	}
	// The oldest unacknowledged batch of each partition. A log can only deduplicate the last few batches.
	first := map[storage.TopicPartition]int{}
	waits := map[storage.TopicPartition]bool{}
	for _, o := range s.queue {
		if _, ok := first[o.tp]; !ok {
			first[o.tp] = o.number
		}
		if waits[o.tp] || o.number-first[o.tp] >= s.limit(o.tp) || o.inFlight {
			continue
		}
		if o.notUntil > s.c.w.Now {
			waits[o.tp] = true // the partition's later batches must wait for this one
			continue
		}
		s.send(o)
	}
}

// limit returns how many batches may be in flight to a partition.
func (s *sender) limit(tp storage.TopicPartition) int {
	if s.c.w.OneAtFirst && !s.known[tp] {
		return 1
	}
	return maxInFlight
}

func (s *sender) send(o *outgoing) {
	o.attempts++
	cn := s.c.connection(To{Partition: o.tp})
	if cn == nil {
		s.later(o)
		return
	}
	for _, x := range s.queue {
		// Don't overtake batches that are still in flight to the previous leader.
		if x.inFlight && x.tp == o.tp && x.via != cn {
			s.later(o)
			return
		}
	}
	o.inFlight, o.via = true, cn
	producer := s.producer
	cn.Request(s.request(o), s.c.Timeout, func(resp kmsg.Response, err error) {
		o.inFlight = false
		offset := int64(-1)
		if err == nil {
			row := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			offset, err = row.BaseOffset, kerr.ErrorForCode(row.ErrorCode)
		}
		if s.producer == producer {
			s.onResponse(o, offset, err)
		} else if err == nil {
			s.acked(o, offset)
		}
		s.c.kick()
	})
}

// request builds the Produce request for a batch. Its timeout is shorter than the client's.
func (s *sender) request(o *outgoing) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 11, -1, int32(s.c.Timeout/millisecond/2)
	if s.v2 {
		req.Version = 12
	}
	if s.txnID != "" {
		req.TransactionID = &s.txnID
	}
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: o.tp.Topic,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: o.tp.Partition, Records: o.records}}}}
	return req
}

func (s *sender) acked(o *outgoing, offset int64) {
	for i, x := range o.writes {
		x.Acked(s.c.w.Now, offset+int64(i))
	}
}

// onResponse handles a response.
func (s *sender) onResponse(o *outgoing, offset int64, err error) {
	at := -1
	head := true
	for i, x := range s.queue {
		if x == o {
			at = i
			break
		}
		head = head && x.tp != o.tp
	}
	switch {
	case err == nil:
		s.acked(o, offset)
		s.known[o.tp] = true
		if at >= 0 {
			s.queue = append(s.queue[:at:at], s.queue[at+1:]...)
			s.last = o
		}
	case at < 0: // a deliberate duplicate from resend
		mustKnowBatch := s.c.w.remembersProducers(o.tp) && s.last == o && s.failed == nil
		if errors.Is(err, kerr.OutOfOrderSequenceNumber) && mustKnowBatch {
			s.c.w.Broken("Dedup survives", "%s sends its last batch to %v again, and is told: %v", s.c.Name, o.tp, err)
		}
		return
	case retriable(err), errors.Is(err, kerr.OutOfOrderSequenceNumber) && !head:
		s.later(o)
	case s.c.w.WithLoss[o.tp] && errors.Is(err, s.lostBatchError()):
		s.c.w.Note("%s: its batch for %v is lost", s.c.Name, o.tp)
		s.failed, s.excused = err, true
	default:
		// Compaction removes all but a producer's last batch, so after a crash the log can no longer deduplicate the earlier
		// ones.
		mustKnowBatch := s.c.w.remembersProducers(o.tp) && !s.c.w.Cluster.Compacted(o.tp.Topic)
		if errors.Is(err, kerr.OutOfOrderSequenceNumber) && mustKnowBatch {
			s.c.w.Broken("Dedup survives", "%s sends its oldest batch without an answer to %v, producer %v, and is told: %v",
				s.c.Name, o.tp, s.producer, err)
		}
		if o.attempts == 1 {
			for _, x := range o.writes {
				x.Outcome = history.Rejected
			}
		}
		s.c.w.Note("%s: %v: %v", s.c.Name, o.tp, err)
		s.failed = err
		s.excused = errors.Is(err, kerr.OutOfOrderSequenceNumber) && !mustKnowBatch
	}
	s.pump()
}

// lostBatchError returns the error for a batch that was appended, and then lost on all replicas.
func (s *sender) lostBatchError() error {
	if s.txnID != "" {
		return kerr.UnknownProducerID
	}
	return kerr.UnknownServerError
}

// remembersProducers reports whether a partition's leader must know each batch that the partition has acknowledged.
func (w *World) remembersProducers(tp storage.TopicPartition) bool {
	return !w.History.Lossy && tp.Topic != w.Recreated && w.History.Forgotten[tp.String()] == 0
}

// later retries a batch after a backoff.
func (s *sender) later(o *outgoing) {
	w := s.c.w
	o.inFlight = false
	o.notUntil = w.Now + w.Between(10*millisecond, 200*millisecond)
	w.At(o.notUntil, "again", s.pump)
}

// resend repeats the last acknowledged batch. The response must be the same.
func (s *sender) resend() {
	if s.last != nil && len(s.queue) == 0 && s.failed == nil {
		s.c.w.Count.Resends++
		s.send(s.last)
	}
}

// flush waits until all batches are acknowledged, or no more can be sent.
func (s *sender) flush(d int64) bool {
	return s.c.until(d, func() bool { return len(s.queue) == 0 || s.failed != nil }) && s.failed == nil
}

// fenced reports whether an error means that another producer has taken over.
func fenced(err error) bool {
	return errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, kerr.ProducerFenced) ||
		errors.Is(err, kerr.InvalidProducerIDMapping)
}

// IdempotentProducer writes batches to partitions, and waits for all of them.
func IdempotentProducer(t *Task, to []storage.TopicPartition, batches int) {
	w := t.w
	c := newClient(t, w.Timeout)
	s := newSender(c, "", false)
	for {
		r, err := call[*kmsg.InitProducerIDResponse](c, To{}, initRequest(noProducer))
		if err == nil && r.ErrorCode == 0 {
			s.setProducer(txncoord.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch})
			break
		}
		c.sleep(50 * millisecond)
	}
	for range batches {
		keys, values := w.values(t.Name, 1+w.Rand.IntN(3))
		s.add(to[w.Rand.IntN(len(to))], nil, keys, values)
		if w.Chance(0.3) {
			c.sleep(w.Between(0, 500*millisecond))
		}
		if w.Chance(0.1) && s.flush(20*second) {
			s.resend()
			c.sleep(w.Between(0, 50*millisecond))
		}
		if s.failed != nil {
			break
		}
	}
	for !s.flush(second) {
		if s.failed != nil {
			if s.excused {
				return
			}
			w.Broken("Progress", "%s, an idempotent producer, can't go on: %v", t.Name, s.failed)
			return
		}
	}
}
