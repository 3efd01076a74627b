package warnings

import (
	"fmt"
	"hash/maphash"
)

// producer identifies the sender of a batch as far as a broker can.
type producer struct {
	clientID string
	// id is the producer ID, or negative if the producer isn't idempotent.
	id         int64
	broker     int32
	connection uint64
}

// differsFrom reports whether two batches came from different producers. Many clients have a constant default ID, and
// each has a connection per broker. kafka-go, whose default ID is empty, has several.
func (p producer) differsFrom(q producer) bool {
	switch {
	case p.clientID != q.clientID:
		return true
	case p.id >= 0 || q.id >= 0:
		return p.id != q.id
	}
	return p.clientID != "" && p.broker == q.broker && p.connection != q.connection
}

// maxShownKeyBytes is how much of a key a warning shows.
const maxShownKeyBytes = 64

// key is a record's key, without keeping all of it in memory.
type key struct {
	hash  uint64
	shown string
}

var keySeed = maphash.MakeSeed()

func newKey(b []byte) key {
	k := key{hash: maphash.Bytes(keySeed, b), shown: string(b[:min(len(b), maxShownKeyBytes)])}
	if len(b) > maxShownKeyBytes {
		k.shown += "..."
	}
	return k
}

type topicKey struct {
	topic [16]byte
	hash  uint64
}

// keyWrite is where a producer wrote keys, and how many partitions the topic had then.
type keyWrite struct {
	producer              producer
	partition, partitions int32
}

// noteKeys records the keys of a batch that was accepted.
func (d *Detector) noteKeys(topic string, topicID [16]byte, w keyWrite, keys []key) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, k := range keys {
		id := topicKey{topicID, k.hash}
		before, known := d.keys[id]
		put(d, &d.keys, id, w)
		if !known || before.partition == w.partition || before.partitions != w.partitions ||
			!before.producer.differsFrom(w.producer) {
			continue
		}
		d.warn("", topic, Warning{
			Kind: SplitKey,
			Message: fmt.Sprintf("the key %q was written to %s-%d by %s, and to %s-%d by %s, so its records have no order",
				k.shown, topic, before.partition, client(before.producer.clientID), topic, w.partition,
				client(w.producer.clientID)),
			Advice: "Give all producers of the topic the same partitioner, such as Java's murmur2 " +
				"(partitioner=murmur2_random in librdkafka)",
		})
		return // a topic gets only one such warning
	}
}

// noteAcksZero records that a client has produced without asking for an acknowledgement.
func (d *Detector) noteAcksZero(clientID, topic string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.warn(clientID, "", Warning{
		Kind:    AcksZero,
		Message: fmt.Sprintf("%s produced to %s with acks=0, so it can't detect lost records", client(clientID), topic),
		Advice:  "Set acks=all (in kafka-go, RequiredAcks: kafka.RequireAll)",
	})
}

// NoteDuplicate records that a topic was written to again after a scenario had redelivered a member's records.
func (d *Detector) NoteDuplicate(group, memberID, topic string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.warn(memberID, topic, Warning{
		Kind:    DuplicateWrite,
		Message: fmt.Sprintf("after group %s received the same records again, topic %s was written to again", group, topic),
		Advice: "Skip records that were already handled, or commit the offsets in the producer's transaction, " +
			"unless the topic's consumers tolerate duplicates",
	})
}
