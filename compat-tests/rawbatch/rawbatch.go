// Package rawbatch builds produce requests as a producer would send them, for tests that send one again, too late or
// out of order.
package rawbatch

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// Batch is a batch of one record.
type Batch struct {
	Topic           string
	Partition       int32
	ProducerID      int64
	ProducerEpoch   int16
	Sequence        int32
	TransactionalID string // "" for a batch of no transaction
	Value           string
	TimestampMillis int64 // an old one is for retention to delete
}

// transactional is the attribute of a batch that belongs to a transaction.
const transactional = 1 << 4

// Request returns a produce request with this batch.
func (b Batch) Request() *kmsg.ProduceRequest {
	record := kmsg.Record{Value: []byte(b.Value)}
	body := record.AppendTo(nil)
	record.Length = int32(len(body)) - 1 // its own length field takes one byte
	batch := kmsg.RecordBatch{
		Magic: 2, FirstTimestamp: b.TimestampMillis, MaxTimestamp: b.TimestampMillis, ProducerID: b.ProducerID,
		ProducerEpoch: b.ProducerEpoch, FirstSequence: b.Sequence, NumRecords: 1,
		PartitionLeaderEpoch: -1, Records: record.AppendTo(nil),
	}
	var id *string
	if b.TransactionalID != "" {
		batch.Attributes, id = transactional, &b.TransactionalID
	}
	batch.Length = int32(len(batch.AppendTo(nil))) - 12
	raw := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))

	req := testkit.ProduceRequest(b.Topic, b.Partition, -1, raw)
	req.TransactionID, req.TimeoutMillis = id, 5000
	return req
}

// Versions limits a client to versions of Produce that name topics.
func Versions() *kversion.Versions {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 12)
	return versions
}
