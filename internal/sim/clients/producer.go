package clients

import (
	"cmp"
	"errors"
	"slices"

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
	// previous is the first write of the batch before it, or its own if it is the first of its epoch.
	previous *history.Write
	// pipelined is set if it was last sent before the earlier batches were acknowledged.
	pipelined bool
}

// RejectedBatch is a batch that a log has found out of sequence, although all before it were acknowledged.
type RejectedBatch struct {
	Partition storage.TopicPartition
	Header    batch.Header
	// Value is the batch's first value.
	Value string
	// Previous is the first write of the batch before it, or its own if it is the first of its epoch.
	Previous *history.Write
	// AfterFailedResend is set if the producer has repeated the batch before it, and has given up after an error.
	AfterFailedResend bool
}

// sender sends a producer's batches. The batches of a partition are sent in order, with several in flight at a time,
// and are retried until they are acknowledged or fail.
type sender struct {
	c         *Client
	name      string // history.Write.Producer
	txnID     string
	v2        bool
	producer  txncoord.Producer
	sequence  map[storage.TopicPartition]int32
	written   map[storage.TopicPartition]int // the number of history writes per partition
	queue     []*outgoing                    // unacknowledged batches, in order
	batches   map[storage.TopicPartition]int
	known     map[storage.TopicPartition]bool           // partitions that have acknowledged a batch of this producer
	newest    map[storage.TopicPartition]*history.Write // the first write of the producer's latest batch
	leaders   map[storage.TopicPartition]int32          // with World.Pipelining
	abandoned map[*history.Write]bool                   // the batches whose resend has failed, by their first write
	// last is the most recently acknowledged batch, as long as the partition has no batch with a later sequence number.
	last   *outgoing
	failed error // why nothing more can be sent
	// excused is set if that is because a log has rightly forgotten or lost one of its batches.
	excused bool
}

func newSender(c *Client, txnID string, v2 bool) *sender {
	return &sender{c: c, name: c.Name, txnID: txnID, v2: v2, sequence: map[storage.TopicPartition]int32{},
		written: map[storage.TopicPartition]int{}, known: map[storage.TopicPartition]bool{},
		batches: map[storage.TopicPartition]int{}, newest: map[storage.TopicPartition]*history.Write{},
		leaders: map[storage.TopicPartition]int32{}, abandoned: map[*history.Write]bool{}}
}

// setProducer sets a new producer ID and epoch. Sequences start at 0 again.
func (s *sender) setProducer(p txncoord.Producer) {
	s.producer, s.failed, s.queue, s.last = p, nil, nil, nil
	clear(s.sequence)
	clear(s.known)
	clear(s.newest)
	s.excused = false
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
			Partition: tp.String(), Key: keys[i], Value: v, Producer: s.name, Seq: s.written[tp], Transaction: t,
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
	o.previous = cmp.Or(s.newest[tp], o.writes[0])
	s.newest[tp] = o.writes[0]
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
	logChecksFirst := s.v2 && s.c.w.Pipelining // IDEM-07
	if s.c.w.OneAtFirst && !s.known[tp] && !logChecksFirst {
		return 1
	}
	return maxInFlight
}

// connect returns a connection to the broker that the producer takes for a partition's leader, or nil.
func (s *sender) connect(tp storage.TopicPartition) *Conn {
	w := s.c.w
	if !w.Pipelining {
		return s.c.connection(To{Partition: tp})
	}
	if s.leaders[tp] == 0 || w.Chance(0.3) {
		id, ok := w.Cluster.Find(s.c, To{Partition: tp})
		if !ok {
			return nil
		}
		s.leaders[tp] = id
	}
	return s.c.connection(To{broker: s.leaders[tp]})
}

func (s *sender) send(o *outgoing) {
	o.attempts++
	cn := s.connect(o.tp)
	if cn == nil {
		s.later(o)
		return
	}
	for _, x := range s.queue {
		// Don't overtake batches that are still in flight to the previous leader.
		if x.inFlight && x.tp == o.tp && x.via != cn && !s.c.w.Pipelining {
			s.later(o)
			return
		}
	}
	o.inFlight, o.via = true, cn
	o.pipelined = s.c.w.Pipelining &&
		slices.ContainsFunc(s.queue, func(x *outgoing) bool { return x.tp == o.tp && x.number < o.number })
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
	head := !o.pipelined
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
		s.abandoned[o.writes[0]] = true
		mustKnowBatch := s.c.w.remembersProducers(o.tp) && s.last == o && s.failed == nil
		if errors.Is(err, kerr.OutOfOrderSequenceNumber) && mustKnowBatch && !s.isExcused(o) {
			s.c.w.Broken("Dedup survives", "%s sends its last batch to %v again, and is told: %v", s.c.Name, o.tp, err)
		}
		return
	case retriable(err), errors.Is(err, kerr.OutOfOrderSequenceNumber) && !head:
		s.later(o)
	case s.c.w.WithLoss[o.tp] && errors.Is(err, s.lostBatchError()):
		s.c.w.Note("%s: its batch for %v is lost", s.c.Name, o.tp)
		s.failed, s.excused = err, true
	default:
		mustKnowBatch := s.mustAccept(o)
		if errors.Is(err, kerr.OutOfOrderSequenceNumber) && mustKnowBatch {
			s.c.w.Broken("Dedup survives", "%s sends %q, its oldest batch without an answer, to %v as %v, and is told: %v",
				s.c.Name, o.writes[0].Value, o.tp, s.producer, err)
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

// mustAccept reports whether a log must know the sequence number of a producer's oldest unacknowledged batch.
func (s *sender) mustAccept(o *outgoing) bool {
	w := s.c.w
	if w.MayRejectSequence != nil {
		return !s.isExcused(o)
	}
	// Compaction removes all but a producer's last batch, so after a crash the log can no longer deduplicate the earlier
	// ones.
	return w.remembersProducers(o.tp) && !w.Cluster.Compacted(o.tp.Topic)
}

func (s *sender) isExcused(o *outgoing) bool {
	mayReject := s.c.w.MayRejectSequence
	header, _ := batch.ParseHeader(o.records) // add has built it
	return mayReject != nil &&
		mayReject(RejectedBatch{Partition: o.tp, Header: header, Value: o.writes[0].Value, Previous: o.previous,
			AfterFailedResend: s.abandoned[o.previous]})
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
	delete(s.leaders, o.tp)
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

// newIdempotentSender creates a sender, and waits for its producer ID.
func newIdempotentSender(c *Client) *sender {
	s := newSender(c, "", false)
	for {
		r, err := call[*kmsg.InitProducerIDResponse](c, To{}, initRequest(noProducer))
		if err == nil && r.ErrorCode == 0 {
			s.setProducer(txncoord.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch})
			return s
		}
		c.sleep(50 * millisecond)
	}
}

// IdempotentProducer writes batches to partitions, and waits for all of them.
func IdempotentProducer(t *Task, to []storage.TopicPartition, batches int) {
	w := t.w
	c := newClient(t, w.Timeout)
	s := newIdempotentSender(c)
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
	s.drain()
}

// drain waits for all batches of an idempotent producer, and reports whether they were accepted.
func (s *sender) drain() bool {
	for !s.flush(second) {
		if s.failed == nil {
			continue
		}
		if !s.excused {
			s.c.w.Broken("Progress", "%s, an idempotent producer, can't go on: %v", s.c.Name, s.failed)
		}
		return false
	}
	return true
}
