package sharecoord

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// noCount is the value of DeliveryCompleteCount (KIP-1226) if a request or record doesn't have that field.
const noCount = -1

// Key identifies a share partition by group, topic ID and partition.
type Key schema.ShareKey

// Fields implements schema.Record.
func (k *Key) Fields(c *schema.Codec) { (*schema.ShareKey)(k).Fields(c) }

// Fields lists the fields of a StateBatch.
func (b *Batch) Fields(c *schema.Codec) {
	c.Int64(&b.First)
	c.Int64(&b.Last)
	c.Int8(&b.State)
	c.Int16(&b.Count)
	c.Tags()
}

// snapshot is Kafka's ShareSnapshotValue.
type snapshot struct {
	snapshotEpoch, stateEpoch, leaderEpoch int32
	// startOffset is the offset of the first record that the group hasn't completed; -1 until the group has read from the
	// partition.
	startOffset int64
	// completeCount is the number of completed records at or after the start offset, or -1 if unknown.
	completeCount int32
	// createdWall and writtenWall are in Unix milliseconds.
	createdWall, writtenWall int64
	batches                  []Batch
}

func (s *snapshot) Fields(c *schema.Codec) {
	c.Int32(&s.snapshotEpoch)
	c.Int32(&s.stateEpoch)
	c.Int32(&s.leaderEpoch)
	c.Int64(&s.startOffset)
	c.Int64(&s.createdWall)
	c.Int64(&s.writtenWall)
	schema.Array(c, &s.batches, func(c *schema.Codec, b *Batch) { b.Fields(c) })
	c.Tags(countTag(&s.completeCount))
}

func countTag(count *int32) schema.Tag {
	return schema.Tag{Number: 0, Present: *count != noCount, Field: func(c *schema.Codec) { c.Int32(count) }}
}

// update is Kafka's ShareUpdateValue.
type update struct {
	snapshotEpoch int32
	leaderEpoch   int32 // -1 if unchanged
	startOffset   int64 // -1 if unchanged
	completeCount int32
	batches       []Batch
}

func (u *update) Fields(c *schema.Codec) {
	c.Int32(&u.snapshotEpoch)
	c.Int32(&u.leaderEpoch)
	c.Int64(&u.startOffset)
	schema.Array(c, &u.batches, func(c *schema.Codec, b *Batch) { b.Fields(c) })
	c.Tags(countTag(&u.completeCount))
}

// readSnapshot and readUpdate read a record's value.
func readSnapshot(value []byte) (s snapshot, err error) {
	s.completeCount = noCount
	err = schema.ReadValue(value, &s)
	return s, err
}

func readUpdate(value []byte) (u update, err error) {
	u.completeCount = noCount
	err = schema.ReadValue(value, &u)
	return u, err
}

func (s *snapshot) record(k Key) coord.Record {
	return coord.Record{Key: schema.Key(schema.KindShareSnapshot, &k), Value: schema.Value(s)}
}

func (u *update) record(k Key) coord.Record {
	return coord.Record{Key: schema.Key(schema.KindShareUpdate, &k), Value: schema.Value(u)}
}

func tombstone(k Key) coord.Record {
	return coord.Record{Key: schema.Key(schema.KindShareSnapshot, &k)}
}
