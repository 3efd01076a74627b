package txncoord

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// valueVersion is the version of the __transaction_state record values that Kafka writes with transaction.version 1 and
// above. It is flexible and has the previous and next producer IDs (KIP-915).
const valueVersion = 1

func recordKey(id string) []byte {
	k := kmsg.NewTxnMetadataKey()
	k.Version, k.TransactionalID = schema.KindTxnMetadata, id
	return k.AppendTo(nil)
}

// usualValueBytes is enough for the record of a transaction with a few partitions, so that its buffer needn't grow.
const usualValueBytes = 192

func tombstone(id string) coord.Record { return coord.Record{Key: recordKey(id)} }

func (m *txnMetadata) record(id string) coord.Record {
	v := kmsg.NewTxnMetadataValue()
	v.Version = valueVersion
	v.ProducerID, v.ProducerEpoch, v.PreviousProducerID, v.NextProducerID = m.producerID, m.producerEpoch,
		m.previousProducerID, m.nextProducerID
	v.TimeoutMillis, v.State, v.ClientTransactionVersion = m.timeoutMillis, kmsg.TransactionState(m.state), m.version
	v.StartTimestamp, v.LastUpdateTimestamp = m.startWall, m.updateWall
	if m.state != Empty { // Kafka accepts a null topic list only in the Empty state
		v.Topics = []kmsg.TxnMetadataValueTopic{}
	}
	for i, p := range m.partitions {
		if i == 0 || p.Topic != m.partitions[i-1].Topic {
			t := kmsg.NewTxnMetadataValueTopic()
			t.Topic = p.Topic
			v.Topics = append(v.Topics, t)
		}
		t := &v.Topics[len(v.Topics)-1]
		t.Partitions = append(t.Partitions, p.Partition)
	}
	return coord.Record{Key: recordKey(id), Value: v.AppendTo(make([]byte, 0, usualValueBytes))}
}

// decodeRecord decodes a record. m is nil for a tombstone. id is empty for an unknown record type.
func decodeRecord(key, value []byte) (id string, m *txnMetadata, err error) {
	k, ok, err := schema.ReadTxnMetadataKey(key)
	if !ok {
		return "", nil, err
	}
	if value == nil {
		return k.TransactionalID, nil, nil
	}
	v, err := schema.ReadTxnMetadata(value)
	if err != nil {
		return "", nil, fmt.Errorf("decoding a transaction metadata record: %w", err)
	}
	m = &txnMetadata{
		producerID: v.ProducerID, producerEpoch: v.ProducerEpoch, previousProducerID: v.PreviousProducerID,
		nextProducerID: v.NextProducerID,
		timeoutMillis:  v.TimeoutMillis, state: State(v.State), version: v.ClientTransactionVersion,
		startWall: v.StartTimestamp, updateWall: v.LastUpdateTimestamp,
	}
	for _, t := range v.Topics {
		for _, p := range t.Partitions {
			m.partitions = append(m.partitions, TopicPartition{Topic: t.Topic, Partition: p})
		}
	}
	m.partitions = union(nil, m.partitions)
	return k.TransactionalID, m, nil
}
