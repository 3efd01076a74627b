package txncoord

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	keyVersion = 0
	// valueVersion is the version that Kafka writes with transaction.version 1 and above. It is flexible and has the
	// previous and next producer ids (KIP-915).
	valueVersion = 1
)

var errBadRecord = errors.New("record of __transaction_state can't be decoded")

func recordKey(id string) []byte {
	k := kmsg.NewTxnMetadataKey()
	k.Version, k.TransactionalID = keyVersion, id
	return k.AppendTo(nil)
}

func tombstone(id string) coord.Record { return coord.Record{Key: recordKey(id)} }

func (m *image) record(id string) coord.Record {
	v := kmsg.NewTxnMetadataValue()
	v.Version = valueVersion
	v.ProducerID, v.ProducerEpoch, v.PreviousProducerID, v.NextProducerID = m.producerID, m.producerEpoch,
		m.previousProducerID, m.nextProducerID
	v.TimeoutMillis, v.State, v.ClientTransactionVersion = m.timeoutMillis, kmsg.TransactionState(m.state), m.version
	v.StartTimestamp, v.LastUpdateTimestamp = m.startWall, m.updateWall
	if m.state != Empty { // null only for Empty; Kafka can't read it otherwise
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
	return coord.Record{Key: recordKey(id), Value: v.AppendTo(nil)}
}

// decodeRecord reads a record. The image is nil for a tombstone. id is empty for an unknown kind of record.
func decodeRecord(key, value []byte) (id string, m *image, err error) {
	if len(key) < 2 {
		return "", nil, fmt.Errorf("%w: a key of %d bytes", errBadRecord, len(key))
	}
	if v := int16(binary.BigEndian.Uint16(key)); v != keyVersion {
		return "", nil, nil
	}
	var k kmsg.TxnMetadataKey
	if err := k.ReadFrom(key); err != nil {
		return "", nil, fmt.Errorf("%w: key: %w", errBadRecord, err)
	}
	if value == nil {
		return k.TransactionalID, nil, nil
	}
	if len(value) < 2 {
		return "", nil, fmt.Errorf("%w: a value of %d bytes", errBadRecord, len(value))
	}
	if v := int16(binary.BigEndian.Uint16(value)); v < 0 || v > valueVersion {
		return "", nil, fmt.Errorf("%w: value of version %d", errBadRecord, v)
	}
	v := kmsg.NewTxnMetadataValue()
	if err := v.ReadFrom(value); err != nil {
		return "", nil, fmt.Errorf("%w: value: %w", errBadRecord, err)
	}
	m = &image{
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
