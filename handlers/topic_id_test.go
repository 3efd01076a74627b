package handlers

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Topics have IDs so that no client reads from or writes to a new topic with an old one's name. This must hold even if
// the topic is replaced between the lookup in the metadata and that of the partition.
func TestTopicIDs_PROD_FETCH_a_topic_that_is_recreated_during_a_request_is_not_used(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		recreated := func() (old metadata.TopicID) {
			old = b.create("t", 1)
			b.faults.wrap("t", 0, func(Partition) (Partition, error) {
				b.faults.wrap("t", 0, nil)
				b.delete("t")
				b.create("t", 1)
				b.fill("t", 0, 10)
				return nodePartitions{b.node}.Partition("t", 0)
			})
			return old
		}

		row := producedTo(b.dial(), 13, "t", recreated(), values([]byte("v"))).Topics[0].Partitions[0]
		expect.ErrorCode(t, "Produce with the old topic ID", row.ErrorCode, kerr.UnknownTopicID)
		expect.Equal(t, "log end offset of the new topic", b.logEnd("t", 0), 1)

		b.delete("t")
		got := b.dial().fetched(13, fetchOf(0, byID(fetchTopicOf("", 0, 0), recreated())))
		expect.ErrorCode(t, "Fetch with the old topic ID", got.ErrorCode, kerr.InconsistentTopicID)
		expect.Equal(t, "bytes fetched from the new topic", len(got.RecordBatches), 0)
	})
}
