package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Up to format version 16, a commit never becomes readable in a partition that has a marker with a higher coordinator
// epoch, as a migration leaves it.
func TestUpgrade_completes_a_commit_whose_marker_a_moved_partition_rejects(t *testing.T) {
	t.Parallel()
	c := startReleased(t)
	cl := client(t, c, kgo.TransactionalID("billing"))
	testkit.CreateTopic(t, cl, "t", 1, 3)
	awaitWell(t, c)
	id, epoch, err := cl.ProducerID(t.Context())
	testkit.Check(t, err)
	marker := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: id, ProducerEpoch: epoch, CoordinatorEpoch: 1000,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}},
	}}}
	leader := testkit.Must(kadm.NewClient(cl).ListTopics(t.Context(), "t"))["t"].Partitions[0].Leader
	written := testkit.Must(marker.RequestWith(t.Context(), cl.Broker(int(leader))))
	testkit.Check(t, kerr.ErrorForCode(written.Markers[0].Topics[0].Partitions[0].ErrorCode))
	testkit.Transact(t, cl, kgo.TryCommit, &kgo.Record{Topic: "t", Value: []byte("paid")})

	for _, b := range c.Nodes {
		stop(t, b)
		b.Use(proc.Binary(t))
		b.Restart(t)
		awaitWell(t, c)
	}
	consumer := client(t, c, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	expect.Equal(t, "the committed records", testkit.Poll(t, consumer, 1), []string{"paid"})
}
