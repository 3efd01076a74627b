package metadata

import "fmt"

// ExpectedTopic is a topic that doesn't exist in this cluster yet, but for which consumer groups or share groups
// already have offsets. The offsets were imported from another cluster, which still has the topic. The entry is kept
// until the topic is imported too, with the same ID.
type ExpectedTopic struct {
	ID TopicID
	// TakenMillis is when the offsets were imported, in Unix milliseconds. An offset that has no topic ID is assumed to
	// belong to this topic if it was committed before that time.
	TakenMillis int64
}

// Expected topics are stored as configs of a private resource type, which clients can neither see nor change. Older
// brokers preserve them.
const expectedTopicKey = "topic"

var expectedTopicTable = &table[ExpectedTopic]{kind: resourceExpectedTopic, holds: hasKey(expectedTopicKey),
	encode: func(e ExpectedTopic) string { return fmt.Sprintf("%s %d", encodeID(e.ID), e.TakenMillis) },
	decode: func(c storedConfig) (e ExpectedTopic, ok bool) {
		var id []byte
		if _, err := fmt.Sscanf(c.text, "%x %d", &id, &e.TakenMillis); err != nil || len(id) != len(e.ID) {
			return e, false
		}
		e.ID = TopicID(id)
		return e, true
	}}

// maxExpectedTopics is the maximum number of ExpectedTopic entries in a cluster.
const maxExpectedTopics = 100_000

// ExpectedTopic returns an expected topic by name. ok is false if the topic isn't expected.
func (i *Image) ExpectedTopic(name string) (e ExpectedTopic, ok bool) {
	return expectedTopicTable.get(i, name, expectedTopicKey)
}

// ExpectedTopicIDs returns the IDs of all expected topics.
func (i *Image) ExpectedTopicIDs() map[[16]byte]bool {
	ids := map[[16]byte]bool{}
	for e := range expectedTopicTable.all(i) {
		ids[e.ID] = true
	}
	return ids
}

func expectTopic(name string, e ExpectedTopic) Record {
	return expectedTopicTable.set(name, expectedTopicKey, e)
}

// removeExpectedTopic returns the record that removes a topic from the expected topics.
func removeExpectedTopic(name string) Record {
	return expectedTopicTable.remove(name, expectedTopicKey)
}
