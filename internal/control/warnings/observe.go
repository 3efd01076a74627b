package warnings

import (
	"errors"
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/internal/control/traffic"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/wire"
)

// wants reports whether the observer needs the requests of an API.
func (d *Detector) wants(key int16) bool {
	switch key {
	case int16(kmsg.Produce):
		return d.produced.left()
	case int16(kmsg.Fetch):
		return d.fetched.left()
	case int16(kmsg.OffsetCommit), int16(kmsg.TxnOffsetCommit):
		return d.committed.left()
	}
	return key == int16(kmsg.JoinGroup) || key == int16(kmsg.LeaveGroup) || key == int16(kmsg.DeleteRecords)
}

// Observer returns the observer that examines a broker's client requests.
func (d *Detector) Observer(broker int32, topics traffic.Topics) func(*wire.Request) {
	return func(r *wire.Request) {
		if !d.wants(r.Key) {
			return
		}

		switch req := r.Body.(type) {
		case *kmsg.ProduceRequest:
			d.onProduce(r, req, broker, topics)
			d.watchExpired(r, req, topics)
		case *kmsg.DeleteRecordsRequest:
			for _, t := range req.Topics {
				d.BeforeDeletion(t.Topic)
			}
		case *kmsg.FetchRequest:
			d.onFetch(r, req, topics)
		case *kmsg.OffsetCommitRequest, *kmsg.TxnOffsetCommitRequest:
			d.onCommit(r, topics)
		case *kmsg.JoinGroupRequest:
			d.onJoin(req, topics)
		case *kmsg.LeaveGroupRequest:
			// A service often stops before its test asks for the report.
			if req.Group != "" {
				d.CheckAssignments(req.Group)
			}
		}
	}
}

// producedBatch holds the keys of a batch until the response shows whether it was accepted.
type producedBatch struct {
	topic traffic.Topic
	write keyWrite
	keys  []key
}

var errEnoughKeys = errors.New("enough keys")

func (d *Detector) onProduce(r *wire.Request, req *kmsg.ProduceRequest, broker int32, topics traffic.Topics) {
	d.produced.spend(r.Bytes)
	var batches []producedBatch
	for _, t := range req.Topics {
		topic := topics(t.Topic, t.TopicID)
		if req.Acks == 0 && topic.Name != "" {
			d.noteAcksZero(r.ClientID, topic.Name)
		}
		for _, p := range t.Partitions {
			if topic.Partitions < 2 || !d.produced.left() {
				break
			}
			h, keys := d.keysOf(p.Records)
			if len(keys) == 0 {
				continue
			}
			from := producer{clientID: r.ClientID, id: h.ProducerID, broker: broker, connection: r.Conn.ID()}
			write := keyWrite{producer: from, partition: p.Partition, partitions: topic.Partitions}
			batches = append(batches, producedBatch{topic: topic, write: write, keys: keys})
		}
	}
	if len(batches) == 0 {
		return
	}
	r.OnCompletion(func(a *wire.Completion) {
		accepted := acceptedPartitions(a, topics)
		for _, b := range batches {
			if a.Outcome == wire.NoReplyExpected || accepted[traffic.Partition{Topic: b.topic.Name, Index: b.write.partition}] {
				d.noteKeys(b.topic.Name, b.topic.ID, b.write, b.keys)
			}
		}
	})
}

// watchExpired notes the batches of a request that have already expired, once they are accepted.
func (d *Detector) watchExpired(r *wire.Request, req *kmsg.ProduceRequest, topics traffic.Topics) {
	var expired []ExpiredRecord
	for _, t := range req.Topics {
		topic := topics(t.Topic, t.TopicID)
		for _, p := range t.Partitions {
			to := traffic.Partition{Topic: topic.Name, Index: p.Partition}
			h, err := batch.ParseHeader(p.Records)
			if err == nil && !batch.IsLegacy(p.Records) && d.cluster.HasExpired(to, h.MaxTimestamp) {
				expired = append(expired, ExpiredRecord{Partition: to, TopicID: topic.ID, TimestampMillis: h.MaxTimestamp})
			}
		}
	}
	if len(expired) == 0 {
		return
	}

	// The offsets are read now, because a completion may run inside an append.
	for i := range expired {
		expired[i].Offset = d.cluster.LogEndOffset(expired[i].Partition)
	}
	r.OnCompletion(func(a *wire.Completion) {
		accepted := acceptedPartitions(a, topics)
		for _, e := range expired {
			isWritten := a.Outcome == wire.NoReplyExpected || accepted[e.Partition]
			if isWritten && e.Offset >= 0 {
				d.NoteExpired(e)
			}
		}
	})
}

// keysOf returns the keys of a batch that aren't null or empty. It charges the budget for them.
func (d *Detector) keysOf(records []byte) (h batch.Header, keys []key) {
	h, err := batch.ParseHeader(records)
	if err != nil || batch.IsLegacy(records) {
		return h, nil
	}
	size := 0
	err = batch.ScanRecords(records, maxExaminedBytes, func(i int, r batch.Record, _ batch.Headers) error {
		if i == maxTracked {
			return errEnoughKeys
		}
		size += len(r.Key) + len(r.Value) + maxShownKeyBytes
		if len(r.Key) > 0 {
			keys = append(keys, newKey(r.Key))
		}
		return nil
	})
	if err != nil {
		// The batch may have been decompressed up to the limit.
		d.skipped.Store(true)
		size = maxExaminedBytes
	}
	d.produced.spent.Add(int64(max(0, size-len(records))))
	return h, keys
}

// acceptedPartitions returns the partitions that have no error in a response.
func acceptedPartitions(a *wire.Completion, topics traffic.Topics) map[traffic.Partition]bool {
	resp, err := a.Outline(0)
	if resp == nil || err != nil {
		return nil
	}
	accepted := map[traffic.Partition]bool{}
	for _, row := range message.Rows(resp) {
		if row.ErrorCode != nil && *row.ErrorCode == 0 {
			accepted[topics.Partition(row.Topic, row.TopicID, row.Partition)] = true
		}
	}
	return accepted
}

func (d *Detector) onFetch(r *wire.Request, req *kmsg.FetchRequest, topics traffic.Topics) {
	const readUncommitted = 0
	if traffic.IsProbe(r, req) {
		return
	}
	clientID, isolation := r.ClientID, req.IsolationLevel
	r.OnCompletion(func(a *wire.Completion) {
		size := int(a.Size())
		if size > maxExaminedBytes {
			d.skipped.Store(true)
			d.fetched.spend(size)
			return
		}
		records := traffic.Deliveries(a, topics)
		if len(records) == 0 {
			return
		}
		d.fetched.spend(size)
		d.noteFetched(records)
		if isolation == readUncommitted && clientID != traffic.ToolsClientID { // not the application under test
			d.noteUncommitted(clientID, records)
		}
	})
}

func (d *Detector) onCommit(r *wire.Request, topics traffic.Topics) {
	c := traffic.CommitOf(r.Body, topics)
	if c.MemberID == "" || c.Group == "" {
		return
	}
	d.committed.spend(r.Bytes)
	var deserved map[traffic.Partition]Warning
	for _, g := range d.cluster.Consumers(c.Group) {
		deserved = foreignCommit(&g, c, d.cluster.Withheld(c.Group))
	}
	r.OnCompletion(func(a *wire.Completion) {
		accepted := acceptedPartitions(a, topics)
		maps.DeleteFunc(c.Offsets, func(p traffic.Partition, _ int64) bool { return !accepted[p] })
		d.noteCommit(c.Group, c.Offsets, deserved)
	})
}

func (d *Detector) onJoin(req *kmsg.JoinGroupRequest, topics traffic.Topics) {
	if req.ProtocolType != "consumer" || len(req.Protocols) == 0 || len(req.Protocols[0].Metadata) > maxExaminedBytes {
		return
	}
	for _, name := range traffic.ParseSubscription(req.Protocols[0].Metadata).Topics {
		if t := topics(name, [16]byte{}); t.Name != "" {
			d.noteSubscription(req.Group, t)
		}
	}
}
