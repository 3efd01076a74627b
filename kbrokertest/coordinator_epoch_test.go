package kbrokertest_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// A mirrored or imported partition holds the markers of another cluster's coordinator. Here each broker leads one such
// partition, and each has a higher epoch than the one before.
func TestTransactions_commit_in_partitions_that_remember_a_higher_coordinator_epoch(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Set("transaction.state.log.num.partitions", "1"))
	c.CreateTopics(t, kbrokertest.NewTopic{Name: "orders", Partitions: 3})
	cl := clusterClient(t, c, kgo.TransactionalID("billing"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for partition := range int32(3) {
		leader := c.MoveLeader(t, "orders", partition, partition+1)
		id, epoch, err := cl.ProducerID(t.Context())
		testkit.Check(t, err)
		marker := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: id, ProducerEpoch: epoch, CoordinatorEpoch: 10 * leader,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "orders", Partitions: []int32{partition}}},
		}}}
		written := testkit.Must(marker.RequestWith(t.Context(), cl.Broker(int(leader))))
		expect.ErrorCode(t, "the other cluster's marker", written.Markers[0].Topics[0].Partitions[0].ErrorCode, nil)

		testkit.Transact(t, cl, kgo.TryCommit, &kgo.Record{Topic: "orders", Partition: partition, Value: []byte("paid")})
		expect.Equal(t, "the committed records", testkit.Poll(t, cl, 1), []string{"paid"})
	}
}
