package handlers

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/wire"
)

// anyEndpoint gives every broker an address.
type anyEndpoint struct{}

func (anyEndpoint) Endpoint(*wire.Conn, *metadata.BrokerInfo) (string, int32, bool) {
	return "host", 9092, true
}

func TestMetadata_a_broker_that_may_have_been_replaced_does_not_name_itself_leader(t *testing.T) {
	for _, c := range []struct {
		lease   string
		status  quorum.LeaseStatus
		leader  int32
		code    *kerr.Error
		brokers int
	}{
		{"a current lease", quorum.LeaseCurrent, 1, nil, 3},
		{"an expired lease", quorum.LeaseExpired, -1, kerr.LeaderNotAvailable, 3},
		{"a fenced lease", quorum.LeaseFenced, -1, kerr.LeaderNotAvailable, 2},
	} {
		v := metadataView{h: &Handlers{NodeID: 1, Endpoints: anyEndpoint{}}, r: &wire.Request{}, status: c.status,
			img: metadatatest.Image(t, 3), resp: kmsg.NewPtrMetadataResponse()}
		var own, other kmsg.MetadataResponseTopicPartition
		v.describePartition(&own, 0, &metadata.PartitionInfo{Leader: 1})
		v.describePartition(&other, 1, &metadata.PartitionInfo{Leader: 2})
		v.addBrokers()
		pages := topicPages{h: v.h, r: v.r, img: v.img, status: c.status}
		described := pages.partition(0, &metadata.PartitionInfo{Leader: 1})

		what := "Metadata with " + c.lease
		expect.ErrorCode(t, what+": own partition", own.ErrorCode, c.code)
		expect.Equal(t, what+": leader of the own partition", own.Leader, c.leader)
		expect.Equal(t, what+": leader of another broker's partition", other.Leader, 2)
		expect.Equal(t, what+": brokers", len(v.resp.Brokers), c.brokers)
		expect.Equal(t, "DescribeTopicPartitions with "+c.lease+": leader", described.LeaderID, c.leader)
	}
}
