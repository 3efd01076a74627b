package clients

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The clients in this file give no reason for a fatal error: nobody else uses their IDs, they are never suspended, and
// their timeouts are longer than a run. So any such error is a violation.

// healthyTimeoutMillis is the transaction timeout of a healthy producer. It must outlast the jumps of the brokers'
// clocks, which can add up to an hour.
const healthyTimeoutMillis = 24 * 3600 * 1000

// HealthyProducer commits transactions with records and offsets, and retries each request until it has a result.
func HealthyProducer(t *Task, v2 bool, to []storage.TopicPartition) {
	w := t.w
	c := newClient(t, w.Timeout)
	for n := 0; !w.Healing; n++ {
		// An InitProducerId that has timed out may still fence the producer, so it then starts over with another ID.
		p := newTransactional(c, fmt.Sprintf("%s-%d", t.Name, n), v2, healthyTimeoutMillis)
		p.number = n * 1_000_000 // transactions have unique names
		p.sender.name = p.id     // its records are numbered from the start again
		if !p.initialize(noProducer) || p.doubted {
			continue
		}
		for !w.Healing {
			err := p.commitPatiently(to)
			if err != nil && p.excused {
				for !p.initialize(noProducer) { // this aborts the transaction
				}
				break
			}
			if err != nil {
				w.Broken("No fatal error", "%s, producer %d epoch %d: %v", t.Name, p.producer.ID, p.producer.Epoch, err)
				return
			}
			p.sleep(w.Between(0, second))
		}
	}
}

// commitPatiently runs one transaction, and returns the first error that isn't retriable.
func (p *transactional) commitPatiently(to []storage.TopicPartition) error {
	w := p.Client.w
	x := p.begin()
	for range 1 + w.Rand.IntN(2) {
		tp := to[w.Rand.IntN(len(to))]
		if !p.v2 {
			if err := p.insist("AddPartitionsToTxn", func() (int16, error) { return p.addPartition(tp) }); err != nil {
				return err
			}
		}
		keys, values := w.values(p.Name, 1)
		p.add(tp, x, keys, values)
	}
	for !p.flush(second) {
		if p.failed != nil {
			return fmt.Errorf("Produce: %w", p.failed)
		}
	}
	if w.Chance(0.3) {
		if err := p.sendOffset(to[0]); err != nil {
			return err
		}
	}

	x.CommitRequestedAt = w.Now
	p.last = nil
	var r *kmsg.EndTxnResponse
	for responded := false; !responded; {
		r, _, responded = p.endTxn(p.coordinator(), true)
	}
	if r.ErrorCode != 0 {
		return fmt.Errorf("EndTxn: %w", kerr.ErrorForCode(r.ErrorCode))
	}
	x.Outcome, x.End = history.Done, w.Now
	w.Count.Commits++
	if p.v2 {
		p.setProducer(txncoord.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch})
	}
	return nil
}

// sendOffset adds an offset to the transaction, for a group that has the transactional ID as its name.
func (p *transactional) sendOffset(tp storage.TopicPartition) error {
	r := &kmsg.TxnOffsetCommitRequest{Version: 5, TransactionalID: p.id, Group: p.id, Generation: -1,
		ProducerID: p.producer.ID, ProducerEpoch: p.producer.Epoch, Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: tp.Topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: tp.Partition}}}}}
	if !p.v2 {
		r.Version = 4
		if err := p.insist("AddOffsetsToTxn", func() (int16, error) { return p.addOffsets(p.id) }); err != nil {
			return err
		}
	}
	return p.insist("TxnOffsetCommit", func() (int16, error) {
		resp, err := call[*kmsg.TxnOffsetCommitResponse](p.Client, To{Group: p.id, promptly: !p.v2}, r)
		if err != nil {
			return 0, err
		}
		return resp.Topics[0].Partitions[0].ErrorCode, nil
	})
}

// insist repeats a request until it succeeds or gets an error that isn't retriable.
func (c *Client) insist(api string, send func() (code int16, err error)) error {
	for {
		code, err := send()
		switch {
		case err != nil || retriableCode(code) || code == kerr.UnknownTopicOrPartition.Code:
			c.sleep(c.w.Between(10*millisecond, 100*millisecond))
		case code != 0:
			return fmt.Errorf("%s: %w", api, kerr.ErrorForCode(code))
		default:
			return nil
		}
	}
}

// HealthyMember starts one consumer group after the other, and sends a few heartbeats as the only member of each.
func HealthyMember(t *Task, topic string) {
	w := t.w
	c := newClient(t, w.Timeout)
	for n := 0; !w.Healing; n++ {
		group := fmt.Sprintf("%s-%d", t.Name, n)
		req := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: group, MemberID: t.Name,
			RebalanceTimeoutMillis: healthyTimeoutMillis, SubscribedTopicNames: []string{topic},
			Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
		for range 3 {
			resp, err := call[*kmsg.ConsumerGroupHeartbeatResponse](c, To{Group: group}, req)
			c.sleep(w.Between(10*millisecond, 500*millisecond))
			if err != nil || retriableCode(resp.ErrorCode) {
				continue
			}
			if resp.ErrorCode != 0 {
				w.Broken("No fatal error", "%s, in epoch %d of group %s: ConsumerGroupHeartbeat: %v", t.Name, req.MemberEpoch,
					group, kerr.ErrorForCode(resp.ErrorCode))
				return
			}
			req.MemberEpoch = resp.MemberEpoch
		}
	}
}
