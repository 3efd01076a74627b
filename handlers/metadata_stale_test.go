package handlers

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/wire"
)

// anyEndpoint gives every broker an address.
type anyEndpoint struct{}

func (anyEndpoint) Endpoint(*wire.Conn, *metadata.BrokerInfo) (string, int32, bool) {
	return "host", 9092, true
}

func TestMetadata_a_broker_that_may_have_been_replaced_does_not_name_itself_leader(t *testing.T) {
	for _, c := range []struct {
		standing quorum.LeaseStatus
		leader   int32
		code     int16
		brokers  int
	}{
		{quorum.LeaseCurrent, 1, 0, 3},
		{quorum.LeaseExpired, -1, kerr.LeaderNotAvailable.Code, 3},
		{quorum.LeaseFenced, -1, kerr.LeaderNotAvailable.Code, 2},
	} {
		v := metadataView{h: &Handlers{NodeID: 1, Endpoints: anyEndpoint{}}, r: &wire.Request{}, status: c.standing,
			img: metadatatest.Image(t, 3), resp: kmsg.NewPtrMetadataResponse()}
		var own, other kmsg.MetadataResponseTopicPartition
		v.partition(&own, 0, &metadata.PartitionInfo{Leader: 1})
		v.partition(&other, 1, &metadata.PartitionInfo{Leader: 2})
		v.brokers()
		pages := topicPages{h: v.h, r: v.r, img: v.img, status: c.standing}
		if described := pages.partition(0, &metadata.PartitionInfo{Leader: 1}); described.LeaderID != c.leader {
			t.Errorf("standing %d: DescribeTopicPartitions returns %+v", c.standing, described)
		}
		if own.Leader != c.leader || own.ErrorCode != c.code || other.Leader != 2 || len(v.resp.Brokers) != c.brokers {
			t.Errorf("standing %d: %+v, %+v, brokers %+v", c.standing, own, other, v.resp.Brokers)
		}
	}
}
