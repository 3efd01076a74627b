package diff

import (
	"crypto/rand"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Settle waits for changes that the controller has acknowledged, and for at least minWait. With a single Kafka node, it
// waits until the broker has applied them, however busy the broker is.
func (t *T) Settle(minWait time.Duration) {
	end := time.Now().Add(minWait)
	if t.side.Oracle && !t.side.cluster() {
		// Use a separate T, so that these responses use up none of the case's symbols.
		newT(t.side, "settle", "", t.timeout, time.Now()).run(Case{Run: awaitPublished})
	}
	t.Sleep(time.Until(end))
}

// awaitPublished waits until every component of Kafka's broker has the committed metadata. The broker updates its
// metadata cache first, and logs, quotas and coordinators afterwards on the same thread. So an update is complete
// once the cache shows a later one.
func awaitPublished(t *T) {
	c, later := t.Dial(), kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	awaitCached(t, c)
	// An upsertion writes a metadata record even if it changes nothing.
	later.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: "kdiff-barrier", Mechanism: 1,
		Iterations: 4096, Salt: []byte("salt"), SaltedPassword: []byte(rand.Text())}}
	Do(c, "later update", 0, later)
	awaitCached(t, c)
}

// awaitCached waits until the broker's metadata cache has all that is committed. The features epoch is its offset.
func awaitCached(t *T, c *Conn) {
	quorum, versions := kmsg.NewPtrDescribeQuorumRequest(), kmsg.NewPtrApiVersionsRequest()
	quorum.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	versions.ClientSoftwareName, versions.ClientSoftwareVersion = "kdiff", "1"
	end := Do(c, "quorum", 0, quorum).Topics[0].Partitions[0].HighWatermark
	t.Until("applied", t.timeout, func() bool { return Do(c, "versions", 3, versions).FinalizedFeaturesEpoch >= end-1 })
}
